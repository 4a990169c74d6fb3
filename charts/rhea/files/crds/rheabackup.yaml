# RheaBackup: one backup on demand. After editing this file, run `npm run generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rheabackups.rheakv.io
spec:
  group: rheakv.io
  scope: Namespaced
  names:
    kind: RheaBackup
    listKind: RheaBackupList
    plural: rheabackups
    singular: rheabackup
    shortNames: [rhb]
    categories: [rhea]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Cluster
          type: string
          jsonPath: .spec.clusterName
        - name: Phase
          type: string
          jsonPath: .status.phase
        - name: ID
          type: string
          jsonPath: .status.id
        - name: Time
          type: string
          jsonPath: .status.time
        - name: Error
          type: string
          jsonPath: .status.error
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: RheaBackup takes one backup of a RheaCluster to its backup.destination. Neither retention nor deleting this object deletes the backup.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: API version of this schema.
              type: string
            kind:
              description: Always RheaBackup.
              type: string
            metadata:
              type: object
            spec:
              description: RheaBackupSpec names the cluster to back up.
              type: object
              required: [clusterName]
              properties:
                clusterName:
                  description: Name of a RheaCluster in this namespace. Immutable.
                  type: string
                  maxLength: 40
                  pattern: "^[a-z]([-a-z0-9]*[a-z0-9])?$"
                  x-kubernetes-validations:
                    - rule: "self == oldSelf"
                      message: "clusterName is immutable: create another RheaBackup"
            status:
              description: RheaBackupStatus is the progress or result of the backup. Read-only.
              type: object
              default: {phase: Pending, observedGeneration: -1}
              properties:
                phase:
                  description: Completed and Failed are final. To try again, create another RheaBackup.
                  type: string
                  enum: [Pending, Running, Completed, Failed]
                id:
                  description: ID of the restore point, for restoreFrom.id.
                  type: string
                time:
                  description: The instant that the backup holds (RFC 3339).
                  type: string
                  format: date-time
                error:
                  description: Why the backup has failed or cannot start.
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
                    description: RheaBackupCondition describes one aspect of the object's state and when it last changed.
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
