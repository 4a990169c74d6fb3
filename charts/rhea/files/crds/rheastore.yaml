# RheaStore: one store of a RheaCluster, managed by the operator. Users set only `drain` and `removeFirst`. If deleted, it is
# recreated from the volumes, pods and PD's records. After editing this file, run `npm run generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rheastores.rheakv.io
spec:
  group: rheakv.io
  scope: Namespaced
  names:
    kind: RheaStore
    listKind: RheaStoreList
    plural: rheastores
    singular: rheastore
    shortNames: [rhs]
    categories: [rhea]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Id
          type: integer
          jsonPath: .status.storeId
        - name: State
          type: string
          jsonPath: .status.state
        - name: Ready
          type: boolean
          jsonPath: .status.ready
        - name: Leaders
          type: integer
          jsonPath: .status.leaders
        - name: Regions
          type: integer
          jsonPath: .status.regions
        - name: Node
          type: string
          jsonPath: .status.node
        - name: Cluster
          type: string
          priority: 1
          jsonPath: .spec.clusterName
        - name: Message
          type: string
          priority: 1
          jsonPath: .status.message
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: RheaStore represents one store of a RheaCluster.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: "self.metadata.name.startsWith(self.spec.clusterName + '-store-') && self.metadata.name.substring(self.spec.clusterName.size() + 7) == string(self.spec.ordinal)"
              message: "metadata.name must be <spec.clusterName>-store-<spec.ordinal>"
          properties:
            apiVersion:
              description: API version of this schema.
              type: string
            kind:
              description: Always RheaStore.
              type: string
            metadata:
              type: object
            spec:
              description: RheaStoreSpec identifies the store and holds its desired state.
              type: object
              required: [clusterName, ordinal]
              properties:
                clusterName:
                  description: Name of the RheaCluster, in the same namespace, that this store belongs to. Immutable.
                  type: string
                  minLength: 1
                  maxLength: 40
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: "clusterName is immutable: a store cannot move to another cluster"
                ordinal:
                  description: Ordinal of the store within its cluster. Ordinals are never reused. Immutable.
                  type: integer
                  format: int32
                  minimum: 0
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: "ordinal is immutable: it is part of the names of the store's pod and volumes"
                drain:
                  description: Drains this store and replaces it with a new one. Set to false to cancel a drain in progress. Defaults to false.
                  type: boolean
                removeFirst:
                  description: Removes this store before others when stores.replicas is decreased. Defaults to false.
                  type: boolean
            status:
              description: RheaStoreStatus is the most recently observed state of the store. Read-only.
              type: object
              default: {observedGeneration: -1}
              properties:
                storeId:
                  description: Store ID assigned by PD. Unset until the store has registered.
                  type: integer
                  format: int64
                state:
                  description: One of Pending (not yet running), Starting, Up, Silent (running, but PD is not receiving its heartbeats), Down, Dead, Draining or Removed.
                  type: string
                  enum: [Pending, Starting, Up, Silent, Down, Dead, Draining, Removed]
                ready:
                  description: Whether the store is serving requests. Defaults to false.
                  type: boolean
                initialised:
                  description: Whether the store has ever registered. If so, its volume holds data and is never replaced with an empty one. Defaults to false.
                  type: boolean
                node:
                  description: Node the store is running on, or that its volume is bound to.
                  type: string
                leaders:
                  description: Number of regions this store leads.
                  type: integer
                  format: int32
                regions:
                  description: Number of regions with a peer on this store.
                  type: integer
                  format: int32
                message:
                  description: Reason for the current state.
                  type: string
                observedGeneration:
                  description: The metadata.generation that this status reflects; -1 until the operator has seen the object.
                  type: integer
                  format: int64
                  default: -1
                conditions:
                  description: Current conditions, Ready, Reconciling and Stalled. They follow kstatus.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    description: RheaStoreCondition describes one aspect of the object's state and when it last changed.
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type:
                        description: Type of the condition.
                        type: string
                      status:
                        description: Whether the condition holds.
                        type: string
                        enum: ["True", "False", "Unknown"]
                      reason:
                        description: Reason for the status, in CamelCase.
                        type: string
                      message:
                        description: Human-readable details, and what to do.
                        type: string
                      lastTransitionTime:
                        description: When the status last changed (RFC 3339).
                        type: string
                        format: date-time
                      observedGeneration:
                        description: The metadata.generation that this condition reflects.
                        type: integer
                        format: int64
