# RheaCluster: the desired and observed state of a cluster. This file is the single source for the operator's types and for the
# validation that `npm start` runs before making changes. After editing it, run `npm run generate`.
# Defaults are applied on read and never written back, so spec fields state them in their description instead of using `default`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rheaclusters.rheakv.io
spec:
  group: rheakv.io
  scope: Namespaced
  names:
    kind: RheaCluster
    listKind: RheaClusterList
    plural: rheaclusters
    singular: rheacluster
    shortNames: [rhc]
    categories: [all, rhea]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
        scale:
          specReplicasPath: .spec.stores.replicas
          statusReplicasPath: .status.replicas
          labelSelectorPath: .status.selector
      additionalPrinterColumns:
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
        - name: Wanted
          type: integer
          description: Number of stores that the spec or the autoscaler asks for.
          jsonPath: .status.wantedReplicas
        - name: Stores
          type: integer
          description: Number of serving stores.
          jsonPath: .status.replicas
        - name: Regions
          type: integer
          jsonPath: .status.regions.total
        - name: Under-Replicated
          type: integer
          jsonPath: .status.regions.underReplicated
        - name: Rollout
          type: string
          jsonPath: .status.rollout.phase
        - name: Updated
          type: string
          description: Stores that serve with the spec's image and settings.
          jsonPath: .status.rollout.updatedStores
        - name: PD
          type: integer
          description: Number of running PD members.
          priority: 1
          jsonPath: .status.pd.members
        - name: Image
          type: string
          priority: 1
          jsonPath: .status.image
        - name: Reason
          type: string
          priority: 1
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
        - name: Restorable-From
          type: string
          priority: 1
          jsonPath: .status.backup.earliestRestorableTime
        - name: Verified
          type: date
          priority: 1
          jsonPath: .status.backup.lastVerifiedTime
        - name: Last-Backup
          type: date
          jsonPath: .status.backup.latestRestorableTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
        - name: Role
          type: string
          jsonPath: .status.standby.role
        - name: Lag
          type: integer
          description: Age of a standby's applied point, in seconds.
          jsonPath: .status.standby.lagSeconds
      schema:
        openAPIV3Schema:
          description: RheaCluster is a Rhea cluster, made up of a placement driver (PD) and stores.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: self.metadata.name.size() <= 40
              message: "metadata.name must have at most 40 characters: stores and volumes are named after it"
            - rule: "!has(self.spec.pd) || !has(self.spec.pd.cluster) || self.spec.pd.cluster != self.metadata.name"
              message: "pd.cluster must name another RheaCluster: remove it for a PD of this cluster's own"
            - rule: "self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
              message: "metadata.name must be lower-case letters, digits and dashes and begin with a letter: Services and host names are named after it"
            - rule: "quantity(has(self.spec.pd) && has(self.spec.pd.storage) && has(self.spec.pd.storage.size) ? self.spec.pd.storage.size : '1Gi').compareTo(quantity(has(oldSelf.spec.pd) && has(oldSelf.spec.pd.storage) && has(oldSelf.spec.pd.storage.size) ? oldSelf.spec.pd.storage.size : '1Gi')) >= 0 || (has(oldSelf.status) && has(oldSelf.status.minVolumeSizes) && quantity(has(self.spec.pd) && has(self.spec.pd.storage) && has(self.spec.pd.storage.size) ? self.spec.pd.storage.size : '1Gi').compareTo(quantity(oldSelf.status.minVolumeSizes.pd)) >= 0)"
              message: "pd.storage.size can only be increased (default 1Gi), or on Kubernetes lowered as far as status.minVolumeSizes.pd: a volume cannot shrink"
              fieldPath: .spec.pd.storage.size
            - rule: "quantity(has(self.spec.stores.storage) && has(self.spec.stores.storage.size) ? self.spec.stores.storage.size : '10Gi').compareTo(quantity(has(oldSelf.spec.stores.storage) && has(oldSelf.spec.stores.storage.size) ? oldSelf.spec.stores.storage.size : '10Gi')) >= 0 || (has(oldSelf.status) && has(oldSelf.status.minVolumeSizes) && quantity(has(self.spec.stores.storage) && has(self.spec.stores.storage.size) ? self.spec.stores.storage.size : '10Gi').compareTo(quantity(oldSelf.status.minVolumeSizes.data)) >= 0)"
              message: "stores.storage.size can only be increased (default 10Gi), or on Kubernetes lowered as far as status.minVolumeSizes.data: a volume cannot shrink"
              fieldPath: .spec.stores.storage.size
            - rule: "quantity(has(self.spec.stores.logStorage) && has(self.spec.stores.logStorage.size) ? self.spec.stores.logStorage.size : '10Gi').compareTo(quantity(has(oldSelf.spec.stores.logStorage) && has(oldSelf.spec.stores.logStorage.size) ? oldSelf.spec.stores.logStorage.size : '10Gi')) >= 0 || (has(oldSelf.status) && has(oldSelf.status.minVolumeSizes) && quantity(has(self.spec.stores.logStorage) && has(self.spec.stores.logStorage.size) ? self.spec.stores.logStorage.size : '10Gi').compareTo(quantity(oldSelf.status.minVolumeSizes.log)) >= 0)"
              message: "stores.logStorage.size can only be increased (default 10Gi), or on Kubernetes lowered as far as status.minVolumeSizes.log: a volume cannot shrink"
              fieldPath: .spec.stores.logStorage.size
          properties:
            apiVersion:
              description: API version of this schema.
              type: string
            kind:
              description: Always RheaCluster.
              type: string
            metadata:
              type: object
            spec:
              description: RheaClusterSpec is the desired state of the cluster. Only stores is required.
              type: object
              required: [stores]
              x-kubernetes-validations:
                - rule: "has(self.stores.autoscale) || self.stores.replicas >= (has(self.regions) && has(self.regions.replicas) ? self.regions.replicas : 3) + (has(self.regions) && has(self.regions.learners) ? self.regions.learners : 0)"
                  message: "stores.replicas must be at least regions.replicas (default 3) plus regions.learners: each peer of a region needs its own store"
                  fieldPath: .stores.replicas
                - rule: "!has(self.stores.autoscale) || !has(self.stores.autoscale.minReplicas) || self.stores.autoscale.minReplicas >= (has(self.regions) && has(self.regions.replicas) ? self.regions.replicas : 3) + (has(self.regions) && has(self.regions.learners) ? self.regions.learners : 0)"
                  message: "stores.autoscale.minReplicas must be at least regions.replicas (default 3) plus regions.learners: each peer of a region needs its own store"
                  fieldPath: .stores.autoscale.minReplicas
                - rule: "!has(self.stores.autoscale) || self.stores.autoscale.maxReplicas >= (has(self.stores.autoscale.minReplicas) ? self.stores.autoscale.minReplicas : (has(self.regions) && has(self.regions.replicas) ? self.regions.replicas : 3) + (has(self.regions) && has(self.regions.learners) ? self.regions.learners : 0))"
                  message: "stores.autoscale.maxReplicas must be at least stores.autoscale.minReplicas (default regions.replicas plus regions.learners)"
                  fieldPath: .stores.autoscale.maxReplicas
                - rule: "!(has(self.version) && has(self.image))"
                  message: "version and image are mutually exclusive: image already includes a tag or digest"
                  fieldPath: .image
                - rule: "!has(self.pause) || (has(self.mode) && self.mode == 'Paused')"
                  message: "pause requires mode Paused: set the mode, or remove pause"
                  fieldPath: .pause
                - rule: "!has(self.users) || self.users.size() == 0 || !has(self.tls) || !has(self.tls.enabled) || self.tls.enabled"
                  message: "users require TLS: users are identified by their certificates"
                  fieldPath: .users
                - rule: "!has(self.teams) || !has(self.tls) || !has(self.tls.enabled) || self.tls.enabled"
                  message: "teams require TLS: their users are identified by their certificates"
                  fieldPath: .teams
                - rule: "!has(self.etcd) || !has(self.etcd.enabled) || !self.etcd.enabled || !has(self.tls) || !has(self.tls.enabled) || self.tls.enabled"
                  message: "etcd.enabled requires TLS: a client's certificate says which keyspace it may use"
                  fieldPath: .etcd.enabled
                - rule: "!has(self.gateway) || !has(self.tls) || !has(self.tls.enabled) || self.tls.enabled"
                  message: "gateway requires TLS: without it there are no users, and any HTTP request could change any key"
                  fieldPath: .gateway
                - rule: "(has(self.tls) && has(self.tls.enabled) ? self.tls.enabled : true) == (has(oldSelf.tls) && has(oldSelf.tls.enabled) ? oldSelf.tls.enabled : true)"
                  message: "tls.enabled is immutable: processes with and without TLS cannot talk to each other; create another cluster and copy the data"
                  fieldPath: .tls.enabled
                - rule: "(has(self.pd) && has(self.pd.storage) && has(self.pd.storage.className) ? self.pd.storage.className : '') == (has(oldSelf.pd) && has(oldSelf.pd.storage) && has(oldSelf.pd.storage.className) ? oldSelf.pd.storage.className : '')"
                  message: "pd.storage.className is immutable: a volume cannot change its StorageClass"
                  fieldPath: .pd.storage.className
                - rule: "(has(self.pd) && has(self.pd.cluster) ? self.pd.cluster : '') == (has(oldSelf.pd) && has(oldSelf.pd.cluster) ? oldSelf.pd.cluster : '')"
                  message: "pd.cluster is immutable: a running cluster cannot move to another PD"
                  fieldPath: .pd.cluster
                - rule: "!has(self.restoreFrom) || has(self.restoreFrom.source) || has(self.backup)"
                  message: "restoreFrom needs a source, or backup.destination to read from"
                  fieldPath: .restoreFrom
                - rule: "!has(self.restoreFrom) || !has(self.pd) || !has(self.pd.cluster)"
                  message: "restoreFrom requires a PD of the cluster's own: remove pd.cluster, or create the cluster empty and run rheactl restore"
                  fieldPath: .restoreFrom
                - rule: "!has(self.standby) || has(self.backup)"
                  message: "standby needs backup.destination: set it to the location and key that the primary uses"
                  fieldPath: .standby
                - rule: "!has(self.standby) || !has(self.pd) || !has(self.pd.cluster)"
                  message: "standby requires a PD of the cluster's own: create the cluster without pd.cluster"
                  fieldPath: .standby
              properties:
                version:
                  description: Tag of the operator's image to run. Mutually exclusive with image. If neither is set, a new cluster takes the operator's image and keeps it when the operator is upgraded.
                  type: string
                  maxLength: 128
                  pattern: "^[A-Za-z0-9_][A-Za-z0-9._-]*$"
                image:
                  description: Full image reference, including a tag or digest. Mutually exclusive with version. If unset, see version.
                  type: string
                  maxLength: 512
                  pattern: "^[A-Za-z0-9][A-Za-z0-9._/:@+-]*$"
                imagePullPolicy:
                  description: Image pull policy. Defaults to IfNotPresent.
                  type: string
                  enum: [Always, IfNotPresent, Never]
                imagePullSecrets:
                  description: Secrets that hold registry credentials.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  maxItems: 10
                  items:
                    description: SecretName refers to a Secret in the cluster's namespace.
                    type: object
                    required: [name]
                    properties:
                      name:
                        description: Name of the Secret.
                        type: string
                        minLength: 1
                        maxLength: 253
                commonMetadata:
                  description: CommonMetadata adds labels and annotations to every object that the operator creates for the cluster, except Events. The metadata of a podTemplate, storage or service takes precedence. Changes apply to existing objects, and reach the gateway's pods in a rollout.
                  type: object
                  properties:
                    labels:
                      description: Labels to add. The operator's own cannot be changed.
                      type: object
                      x-kubernetes-validations:
                        - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                          message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                      maxProperties: 64
                      additionalProperties:
                        type: string
                        maxLength: 63
                        pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                    annotations:
                      description: Annotations to add. The prefix rheakv.io/ is reserved.
                      type: object
                      x-kubernetes-validations:
                        - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                          message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                      maxProperties: 64
                      additionalProperties:
                        type: string
                userIds:
                  description: Fixed runs pods as user and group 65532. Platform omits runAsUser, runAsGroup and fsGroup, so that OpenShift can assign them. A change restarts the pods one at a time. Defaults to Fixed.
                  type: string
                  enum: [Fixed, Platform]
                pd:
                  description: PdSpec configures the placement driver (PD).
                  type: object
                  x-kubernetes-validations:
                    - rule: "!has(self.cluster) || !(has(self.replicas) || has(self.storage) || has(self.resources) || has(self.topologyKeys) || has(self.nodeSelector) || has(self.tolerations) || has(self.podTemplate) || has(self.service))"
                      message: "pd.cluster excludes all other fields of pd: set them on the RheaCluster that it names"
                      fieldPath: .cluster
                  properties:
                    cluster:
                      description: Name of another RheaCluster in this namespace whose PD this cluster uses. Immutable. If unset, the cluster has a PD of its own.
                      type: string
                      maxLength: 40
                      pattern: "^[a-z]([-a-z0-9]*[a-z0-9])?$"
                    replicas:
                      description: Number of PD members. PD is available while a majority is running. Members are added and removed one at a time. Defaults to 3.
                      type: integer
                      format: int32
                      enum: [1, 3, 5]
                    storage:
                      description: PdStorageSpec configures the volume of each PD member.
                      type: object
                      properties:
                        size:
                          description: Volume size, as a quantity of at least 512M. Cannot be lowered below status.minVolumeSizes.pd. Defaults to 1Gi.
                          # A stored size stays valid, as in the rules of resources.
                          x-kubernetes-validations:
                            - rule: "quantity(self).compareTo(quantity('512M')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                              optionalOldSelf: true
                              message: "the volume is too small: a PD member needs at least 512M, because its log alone can take 320Mi"
                          type: string
                          pattern: "^([1-9][0-9]*|([1-9][0-9]*([.][0-9]+)?|0[.]0*[1-9][0-9]*)(Ki|Mi|Gi|Ti|k|M|G|T))$"
                          maxLength: 20
                        className:
                          description: StorageClass of the volume. Immutable. If unset, the default StorageClass is used.
                          type: string
                          minLength: 1
                          maxLength: 253
                        metadata:
                          description: MetadataSpec adds labels and annotations to an object that the operator creates. Changes apply to existing objects, without a restart.
                          type: object
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                    resources:
                      description: ResourcesSpec sets the compute resources of each pod. Defaults to requests of 100m CPU and 128Mi memory, with no limits.
                      type: object
                      x-kubernetes-validations:
                        - rule: "!has(self.requests) || !has(self.limits) || !has(self.requests.cpu) || !has(self.limits.cpu) || quantity(string(self.requests.cpu)).compareTo(quantity(string(self.limits.cpu))) <= 0"
                          message: "resources.requests.cpu must not exceed resources.limits.cpu"
                          fieldPath: .requests.cpu
                        - rule: "!has(self.requests) || !has(self.limits) || !has(self.requests.memory) || !has(self.limits.memory) || quantity(string(self.requests.memory)).compareTo(quantity(string(self.limits.memory))) <= 0"
                          message: "resources.requests.memory must not exceed resources.limits.memory"
                          fieldPath: .requests.memory
                      properties:
                        requests:
                          description: ResourceRequests lists the resources reserved for the pod. An omitted request uses the limit if one is set, otherwise the default.
                          type: object
                          properties:
                            cpu:
                              description: CPU request in cores, such as 500m or 2. See resources for the default.
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory request in bytes, such as 512Mi. See resources for the default.
                              # A stored value stays valid. The API server's own ratcheting covers status updates only from 1.33.
                              # 1.29 drops optionalOldSelf, so the rule takes oldSelf with or without the optional.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Storage request for logs and temporary files, in bytes, such as 1Gi.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                        limits:
                          description: ResourceLimits caps the resources a pod may use. A pod that exceeds its memory limit is killed.
                          type: object
                          properties:
                            cpu:
                              description: CPU limit in cores, such as 500m or 2. Unlimited by default.
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory limit in bytes, such as 512Mi, and at least 64Mi. Unlimited by default.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('64Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a memory limit must be at least 64Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Storage limit for logs and temporary files, in bytes, such as 1Gi. Unlimited by default.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                    topologyKeys:
                      description: Node labels to spread PD members across, most important first. Spreading is best effort, so all members can share one node. Defaults to [topology.kubernetes.io/zone, kubernetes.io/hostname].
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 5
                      items:
                        description: Node label key.
                        type: string
                        maxLength: 317
                        pattern: "^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$"
                    nodeSelector:
                      description: Labels a node must have to run PD members.
                      type: object
                      x-kubernetes-map-type: atomic
                      maxProperties: 20
                      additionalProperties:
                        type: string
                        maxLength: 63
                    tolerations:
                      description: Tolerations for PD pods, in addition to those Kubernetes adds.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 20
                      items:
                        description: Toleration matches taints by key, value and effect, as in a pod spec.
                        type: object
                        properties:
                          key:
                            description: Taint key to match. If unset, matches all keys and operator must be Exists.
                            type: string
                            maxLength: 317
                          operator:
                            description: Exists matches any value; Equal matches only the given value. Defaults to Equal.
                            type: string
                            enum: [Exists, Equal]
                          value:
                            description: Taint value to match. Empty by default.
                            type: string
                            maxLength: 63
                          effect:
                            description: Taint effect to match. If unset, matches all effects.
                            type: string
                            enum: [NoSchedule, PreferNoSchedule, NoExecute]
                          tolerationSeconds:
                            description: How long to tolerate a NoExecute taint, in seconds. If unset, it is tolerated forever.
                            type: integer
                            format: int64
                            minimum: 0
                    podTemplate:
                      description: PodTemplate is merged over the operator's pod. A change restarts the pods one at a time. An invalid template restarts nothing, and is reported in the Blocked condition.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        metadata:
                          description: PodMetadata adds labels and annotations to the pods.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                        spec:
                          description: Part of a Kubernetes PodSpec. Containers, env and volumes are merged by name. Rhea's container is named store, pd, backup or gateway.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                    service:
                      description: HeadlessServiceSpec configures the headless Service that gives the pods their DNS names.
                      type: object
                      properties:
                        metadata:
                          description: MetadataSpec adds labels and annotations to an object that the operator creates. Changes apply to existing objects, without a restart.
                          type: object
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                stores:
                  description: StoresSpec configures the stores.
                  type: object
                  required: [replicas]
                  x-kubernetes-validations:
                    - rule: "(has(self.engine) ? self.engine : 'leveldb') == (has(oldSelf.engine) ? oldSelf.engine : 'leveldb')"
                      message: "stores.engine is immutable: create another cluster and copy the data"
                      fieldPath: .engine
                    - rule: "!has(self.autoscale) || !has(oldSelf.autoscale) || self.replicas == oldSelf.replicas"
                      message: "stores.replicas cannot be changed while stores.autoscale is set: change autoscale.minReplicas or autoscale.maxReplicas, or remove autoscale first"
                      fieldPath: .replicas
                    - rule: "has(self.logStorage) == has(oldSelf.logStorage)"
                      message: "stores.logStorage cannot be added or removed: a store's log cannot be moved; create another cluster and copy the data"
                      fieldPath: .logStorage
                  properties:
                    replicas:
                      description: Number of stores. Increasing it adds stores; decreasing it drains and removes them. With autoscale, this is only the initial number.
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 99
                    engine:
                      description: Storage engine for applied data. leveldb stores it on disk; memory holds it in memory, backed by one file per region. Immutable. Defaults to leveldb.
                      type: string
                      enum: [leveldb, memory]
                    storage:
                      description: StorageSpec configures each store's data volume, which also holds the log unless logStorage is set. The Blocked condition reports a volume that is nearly full.
                      type: object
                      x-kubernetes-validations:
                        - rule: "!has(self.maxSize) || quantity(self.maxSize).compareTo(quantity(has(self.size) ? self.size : '10Gi')) >= 0"
                          message: "stores.storage.maxSize must be at least stores.storage.size (default 10Gi)"
                          fieldPath: .maxSize
                      properties:
                        size:
                          description: Volume size, as a quantity of at least 1G. Cannot be lowered below status.minVolumeSizes.data. Defaults to 10Gi. With npm start, the disk space a store may use, which is only monitored if this field is set.
                          x-kubernetes-validations:
                            - rule: "quantity(self).compareTo(quantity('1G')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                              optionalOldSelf: true
                              message: "the volume is too small: a store needs at least 1G, because it keeps 256Mi free and its log can take 320Mi"
                          type: string
                          pattern: "^([1-9][0-9]*|([1-9][0-9]*([.][0-9]+)?|0[.]0*[1-9][0-9]*)(Ki|Mi|Gi|Ti|k|M|G|T))$"
                          maxLength: 20
                        maxSize:
                          description: Size up to which the operator expands a volume, by doubling it whenever it is 70% full. The StorageClass must allow expansion. If unset, volumes keep their size.
                          type: string
                          pattern: "^([1-9][0-9]*|([1-9][0-9]*([.][0-9]+)?|0[.]0*[1-9][0-9]*)(Ki|Mi|Gi|Ti|k|M|G|T))$"
                          maxLength: 20
                        className:
                          description: StorageClass of the volume. Changing it replaces the stores one at a time. If unset, existing volumes stay and new ones use the default StorageClass.
                          type: string
                          minLength: 1
                          maxLength: 253
                        metadata:
                          description: MetadataSpec adds labels and annotations to an object that the operator creates. Changes apply to existing objects, without a restart.
                          type: object
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                    logStorage:
                      description: LogStorageSpec gives each store a separate volume for its log. Cannot be added or removed later. If unset, the log is kept on the data volume.
                      type: object
                      properties:
                        size:
                          description: Volume size, as a quantity of at least 1G. Cannot be lowered below status.minVolumeSizes.log. Defaults to 10Gi.
                          x-kubernetes-validations:
                            - rule: "quantity(self).compareTo(quantity('1G')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                              optionalOldSelf: true
                              message: "the volume is too small: a store needs at least 1G, because it keeps 256Mi free and its log can take 320Mi"
                          type: string
                          pattern: "^([1-9][0-9]*|([1-9][0-9]*([.][0-9]+)?|0[.]0*[1-9][0-9]*)(Ki|Mi|Gi|Ti|k|M|G|T))$"
                          maxLength: 20
                        className:
                          description: StorageClass of the volume. Changing it replaces the stores one at a time. If unset, existing volumes stay and new ones use the default StorageClass.
                          type: string
                          minLength: 1
                          maxLength: 253
                        metadata:
                          description: MetadataSpec adds labels and annotations to an object that the operator creates. Changes apply to existing objects, without a restart.
                          type: object
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                    resources:
                      description: ResourcesSpec sets the compute resources of each pod. Defaults to requests of 100m CPU and 256Mi memory, with no limits.
                      type: object
                      x-kubernetes-validations:
                        - rule: "!has(self.requests) || !has(self.limits) || !has(self.requests.cpu) || !has(self.limits.cpu) || quantity(string(self.requests.cpu)).compareTo(quantity(string(self.limits.cpu))) <= 0"
                          message: "resources.requests.cpu must not exceed resources.limits.cpu"
                          fieldPath: .requests.cpu
                        - rule: "!has(self.requests) || !has(self.limits) || !has(self.requests.memory) || !has(self.limits.memory) || quantity(string(self.requests.memory)).compareTo(quantity(string(self.limits.memory))) <= 0"
                          message: "resources.requests.memory must not exceed resources.limits.memory"
                          fieldPath: .requests.memory
                      properties:
                        requests:
                          description: ResourceRequests lists the resources reserved for the pod. An omitted request uses the limit if one is set, otherwise the default.
                          type: object
                          properties:
                            cpu:
                              description: CPU request in cores, such as 500m or 2. See resources for the default.
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory request in bytes, such as 512Mi. See resources for the default.
                              # A stored value stays valid. The API server's own ratcheting covers status updates only from 1.33.
                              # 1.29 drops optionalOldSelf, so the rule takes oldSelf with or without the optional.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Storage request for logs and temporary files, in bytes, such as 1Gi.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                        limits:
                          description: ResourceLimits caps the resources a pod may use. A pod that exceeds its memory limit is killed.
                          type: object
                          properties:
                            cpu:
                              description: CPU limit in cores, such as 500m or 2. Unlimited by default.
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory limit in bytes, such as 512Mi, and at least 64Mi. Unlimited by default.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('64Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a memory limit must be at least 64Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Storage limit for logs and temporary files, in bytes, such as 1Gi. Unlimited by default.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                    topologyKeys:
                      description: Node labels to spread stores across, most important first. Spreading is best effort, so all stores can share one node. Defaults to [topology.kubernetes.io/zone, kubernetes.io/hostname].
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 5
                      items:
                        description: Node label key.
                        type: string
                        maxLength: 317
                        pattern: "^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$"
                    nodeSelector:
                      description: Labels a node must have to run stores.
                      type: object
                      x-kubernetes-map-type: atomic
                      maxProperties: 20
                      additionalProperties:
                        type: string
                        maxLength: 63
                    tolerations:
                      description: Tolerations for store pods, in addition to those Kubernetes adds.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 20
                      items:
                        description: Toleration matches taints by key, value and effect, as in a pod spec.
                        type: object
                        properties:
                          key:
                            description: Taint key to match. If unset, matches all keys and operator must be Exists.
                            type: string
                            maxLength: 317
                          operator:
                            description: Exists matches any value; Equal matches only the given value. Defaults to Equal.
                            type: string
                            enum: [Exists, Equal]
                          value:
                            description: Taint value to match. Empty by default.
                            type: string
                            maxLength: 63
                          effect:
                            description: Taint effect to match. If unset, matches all effects.
                            type: string
                            enum: [NoSchedule, PreferNoSchedule, NoExecute]
                          tolerationSeconds:
                            description: How long to tolerate a NoExecute taint, in seconds. If unset, it is tolerated forever.
                            type: integer
                            format: int64
                            minimum: 0
                    podTemplate:
                      description: PodTemplate is merged over the operator's pod. A change restarts the pods one at a time. An invalid template restarts nothing, and is reported in the Blocked condition.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        metadata:
                          description: PodMetadata adds labels and annotations to the pods.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                        spec:
                          description: Part of a Kubernetes PodSpec. Containers, env and volumes are merged by name. Rhea's container is named store, pd, backup or gateway.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                    service:
                      description: HeadlessServiceSpec configures the headless Service that gives the pods their DNS names.
                      type: object
                      properties:
                        metadata:
                          description: MetadataSpec adds labels and annotations to an object that the operator creates. Changes apply to existing objects, without a restart.
                          type: object
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                    maxParallelScaleOut:
                      description: Maximum number of stores to add in parallel. Defaults to 1.
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 20
                    autoscale:
                      description: AutoscaleSpec lets the operator scale the stores based on the region count and disk usage, and optionally on queueing delay and memory. Autoscaling pauses while anything is unhealthy. If unset, stores.replicas sets the number of stores.
                      type: object
                      required: [maxReplicas]
                      properties:
                        minReplicas:
                          description: Minimum number of stores. Defaults to regions.replicas plus regions.learners.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 99
                        maxReplicas:
                          description: Maximum number of stores.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 99
                        targetRegionsPerStore:
                          description: Target average number of regions with a peer on each store of the fullest zone. Defaults to 200.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 100000
                        targetDiskPercent:
                          description: Adds a store when the average store of the fullest zone uses more than this percentage of its volume, without the disk reserve. A volume that can still grow counts with stores.storage.maxSize. 0 ignores disk usage. Defaults to 70.
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 90
                        targetQueueDelayMilliseconds:
                          description: Adds a store when calls wait longer than this on most stores, in milliseconds. If unset, queueing is ignored.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 1000
                        targetMemoryPercent:
                          description: Adds a store when the average store uses more than this percentage of its memory budget for keyspace indexes, or of that for calls. If unset, memory is ignored.
                          type: integer
                          format: int32
                          minimum: 10
                          maximum: 90
                        scaleOutDelaySeconds:
                          description: How long queueing delay or memory must continuously exceed its target before a store is added, in seconds. Defaults to 300.
                          type: integer
                          format: int32
                          minimum: 10
                          maximum: 86400
                        scaleInDelaySeconds:
                          description: How long the cluster must continuously have a surplus store before it scales in, in seconds. Defaults to 1800.
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 604800
                        cooldownSeconds:
                          description: Minimum time between scaling steps, in seconds. Defaults to 120.
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 86400
                        maxStep:
                          description: Maximum number of stores to add or remove in one step. Defaults to 1.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 20
                        mode:
                          description: Auto scales the cluster; Plan only reports what it would do in status.autoscale. Defaults to Auto.
                          type: string
                          enum: [Auto, Plan]
                regions:
                  description: RegionsSpec configures how the key space is split and replicated.
                  type: object
                  x-kubernetes-validations:
                    - rule: "!has(self.isolationLevel) || (has(self.locationLabels) ? self.isolationLevel in self.locationLabels : self.isolationLevel in ['zone', 'rack', 'host'])"
                      message: "regions.isolationLevel must be one of regions.locationLabels (default zone, rack, host)"
                      fieldPath: .isolationLevel
                  properties:
                    replicas:
                      description: Number of voters per region. A region survives the loss of (replicas - 1) / 2 stores. Defaults to 3.
                      type: integer
                      format: int32
                      enum: [1, 3, 5, 7]
                    learners:
                      description: Number of read replicas per region, in addition to the voters. They serve reads, and never vote or lead. Defaults to 0.
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 7
                    maxBytes:
                      description: Size in bytes above which a region is split into even parts. Defaults to 100663296 (96 MiB).
                      type: integer
                      format: int64
                      minimum: 65536
                      maximum: 17179869184
                    maxKeys:
                      description: Number of keys above which a region is split into even parts. Defaults to 960000.
                      type: integer
                      format: int64
                      minimum: 100
                      maximum: 1000000000
                    loadSplitKeysPerSecond:
                      description: Keys read and written per second on one replica above which a region that stays so busy is split where its load halves. 0 = never. Defaults to 10000.
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 1000000000
                    merge:
                      description: MergeSpec controls when a small, quiet region is merged into a neighbour. The result stays below maxBytes and maxKeys of regions.
                      type: object
                      properties:
                        maxBytes:
                          description: Size in bytes up to which a region counts as small. Defaults to 20971520 (20 MiB).
                          type: integer
                          format: int64
                          minimum: 0
                          maximum: 17179869184
                        maxKeys:
                          description: Number of keys up to which a region counts as small. Defaults to 200000.
                          type: integer
                          format: int64
                          minimum: 0
                          maximum: 1000000000
                        afterSeconds:
                          description: Seconds without a split, load or a new PD leader before regions merge. A split that someone asked for stays twice as long. Defaults to 1800.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 31536000
                        limit:
                          description: Maximum number of concurrent merges that PD starts itself. 0 disables them. Defaults to 8.
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 1000
                    locationLabels:
                      description: Labels that tell failure domains, widest first. A region's replicas are spread over them. zone and host are the node's zone and name; any other is the node label of that name. Defaults to [zone, rack, host].
                      type: array
                      x-kubernetes-list-type: atomic
                      minItems: 1
                      maxItems: 6
                      items:
                        type: string
                        maxLength: 317
                        pattern: "^[A-Za-z0-9][A-Za-z0-9._/-]*$"
                    isolationLevel:
                      description: One of locationLabels. No two voters of a region are placed in one such domain, even if a lost voter then cannot be replaced. Unset means best effort.
                      type: string
                      minLength: 1
                      maxLength: 317
                failover:
                  description: FailoverSpec controls when a store is declared dead and replaced.
                  type: object
                  properties:
                    deadAfterSeconds:
                      description: Seconds without a heartbeat to PD before a store that cannot run is replaced. A store that has lost its disk is replaced immediately. Defaults to 300.
                      type: integer
                      format: int32
                      minimum: 5
                      maximum: 86400
                    maxReplacements:
                      description: Maximum number of dead stores to replace concurrently. 0 disables replacement. Defaults to 3.
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 99
                rollout:
                  description: RolloutSpec controls rolling restarts.
                  type: object
                  x-kubernetes-validations:
                    - rule: "!has(self.windows) || self.windows.all(w, !has(w.timeZone) || (w.timeZone != 'Local' && timestamp('2020-01-01T00:00:00Z').getHours(w.timeZone) >= 0))"
                      message: "rollout.windows has an unknown timeZone: use a name of the IANA database, such as Europe/Berlin"
                      fieldPath: .windows
                  properties:
                    maxUpdated:
                      description: How many stores, and how many gateways, may get a change. Raise it to approve the next ones; with 0, PD waits too. After the first gateway, the others wait until it covers gateway.replicas or gateway.autoscale.maxReplicas, and in autoscale mode External until it is removed. It applies to every later change as well. Repairs, undos, reverts and kubectl rhea restart do not wait for it. Without it, all stores and gateways are updated.
                      type: integer
                      format: int32
                      minimum: 0
                    windows:
                      description: Maintenance windows. A member's restart for a change begins only while one is open. Repairs, undos, reverts and kubectl rhea restart do not wait for one. Without it, restarts begin at any time.
                      type: array
                      minItems: 1
                      maxItems: 16
                      items:
                        description: RolloutWindow is a maintenance window that repeats every week.
                        type: object
                        required: [start, duration]
                        properties:
                          days:
                            description: The days on which it opens. Without it, it opens every day.
                            type: array
                            minItems: 1
                            maxItems: 7
                            items:
                              type: string
                              enum: [Mon, Tue, Wed, Thu, Fri, Sat, Sun]
                          start:
                            description: Local time at which it opens, such as "02:00". If the clocks skip that time, it opens as much later. If they repeat it, it opens the first time.
                            type: string
                            pattern: "^([01][0-9]|2[0-3]):[0-5][0-9]$"
                          duration:
                            description: How long it stays open, such as 4h, 90m or 1h30m, and less than 168h.
                            type: string
                            pattern: "^(([1-9][0-9]?|1[0-5][0-9]|16[0-7])h([1-5]?[0-9]m)?|[1-9][0-9]{0,2}m)$"
                          timeZone:
                            description: Name of the time zone in the IANA database, such as Europe/Berlin. Defaults to UTC.
                            type: string
                            maxLength: 64
                            pattern: "^[A-Za-z][-+A-Za-z0-9_/]*$"
                    progressDeadlineSeconds:
                      description: Seconds within which a store, PD member or gateway must serve with a changed image or settings. Otherwise it returns to those that it last served with, and the cluster is Stalled. A process that runs but is not ready may be replaying its log, so it gets 30 minutes, after which it counts as hung and may be restarted. With 0, no change is ever undone, for any cause. Defaults to 600.
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 86400
                    soakSeconds:
                      description: Seconds for which the first PD member, the first store and the first gateway must each serve with a change before the next one gets it. A crash of a changed member starts the time again. Defaults to 60.
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 86400
                    undoWindowSeconds:
                      description: Seconds after the last member has got a change during which it is still undone, if a member runs out of memory or members crash twice. Defaults to 600.
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 86400
                audit:
                  description: AuditSpec configures the audit log. A change triggers a rolling restart.
                  type: object
                  properties:
                    enabled:
                      description: Write a JSON line for each write, bulk read, administrative call and refusal. Pods write to standard output, and local processes to logs/NAME.audit.jsonl in the data directory. Defaults to false.
                      type: boolean
                    reads:
                      description: While the audit log is enabled, also write a line for every other read of keys, and for watches. Defaults to false.
                      type: boolean
                config:
                  description: ConfigSpec tunes the processes. Changes to raft and changelog trigger a rolling restart; changes to logLevel and schedule apply immediately, except that gateways get logLevel in a rollout.
                  type: object
                  properties:
                    logLevel:
                      description: Log level of all processes. Defaults to info.
                      type: string
                      enum: [error, warn, info, debug]
                    raft:
                      description: RaftSpec configures the timing of the raft groups.
                      type: object
                      x-kubernetes-validations:
                        - rule: "(has(self.electionTicks) ? self.electionTicks : 8) >= 3 * (has(self.heartbeatTicks) ? self.heartbeatTicks : 2)"
                          message: "config.raft.electionTicks (default 8) must be at least three times config.raft.heartbeatTicks (default 2): one lost heartbeat must not start an election"
                          fieldPath: .electionTicks
                      properties:
                        tickMs:
                          description: Tick interval in milliseconds. Defaults to 75.
                          type: integer
                          format: int32
                          minimum: 10
                          maximum: 5000
                        electionTicks:
                          description: Ticks a follower waits without hearing from its leader before it starts an election, plus a few ticks of random jitter. Defaults to 8.
                          type: integer
                          format: int32
                          minimum: 3
                          maximum: 1000
                        heartbeatTicks:
                          description: Ticks between leader heartbeats. Defaults to 2.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 100
                    changelog:
                      description: ChangelogSpec bounds the changes that stores keep for watches. Only regions that are watched have any.
                      type: object
                      properties:
                        keepSeconds:
                          description: Seconds for which changes are kept, and so for which a watch can resume. Defaults to 3600.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 2592000
                        maxBytes:
                          description: Bytes of changes on one store. The busiest regions lose theirs first. Defaults to 268435456 (256 MiB).
                          type: integer
                          format: int64
                          minimum: 1048576
                          maximum: 1099511627776
                    schedule:
                      description: ScheduleSpec limits how much work PD schedules at once.
                      type: object
                      properties:
                        operationLimit:
                          description: Maximum number of concurrent operations of each kind for draining, balancing and replacement. Defaults to 8.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 64
                mode:
                  description: Reconcile applies changes; Plan only reports them in status.plan, while teams go on; Paused also stops the teams' changes. Access ends in every mode. Defaults to Reconcile.
                  type: string
                  enum: [Reconcile, Plan, Paused]
                suspend:
                  description: If true, stops all processes but keeps their data. Set to false to resume. Defaults to false.
                  type: boolean
                pause:
                  description: PauseSpec gives a pause an end time and a reason. Requires mode Paused. If unset, the pause lasts until mode is changed.
                  type: object
                  properties:
                    until:
                      description: Time (RFC 3339) at which the operator resumes reconciling. If unset, the pause never expires.
                      type: string
                      format: date-time
                      maxLength: 40
                    reason:
                      description: Reason for the pause, shown in the status.
                      type: string
                      maxLength: 256
                deletionPolicy:
                  description: What happens to the volumes, and to the Secrets of the CA and the users, when the RheaCluster is deleted. Retain keeps them for a new cluster of the same name to adopt; Delete removes them. Defaults to Retain.
                  type: string
                  enum: [Retain, Delete]
                tls:
                  description: TlsSpec configures certificates for all components and clients.
                  type: object
                  x-kubernetes-validations:
                    - rule: "!has(self.issuerSecret) || !has(self.enabled) || self.enabled"
                      message: "tls.issuerSecret requires TLS: remove it, or enable TLS"
                      fieldPath: .issuerSecret
                    - rule: "!has(self.additionalCAs) || !has(self.enabled) || self.enabled"
                      message: "tls.additionalCAs requires TLS: remove it, or enable TLS"
                      fieldPath: .additionalCAs
                    - rule: "!has(self.issuerRef) || !has(self.enabled) || self.enabled"
                      message: "tls.issuerRef requires TLS: remove it, or enable TLS"
                      fieldPath: .issuerRef
                    - rule: "!has(self.issuerRef) || !has(self.issuerSecret)"
                      message: "tls.issuerRef and tls.issuerSecret are mutually exclusive"
                      fieldPath: .issuerRef
                    - rule: "!has(self.keyAlgorithm) || has(self.issuerRef)"
                      message: "tls.keyAlgorithm requires tls.issuerRef: the operator's own certificates use ECDSA"
                      fieldPath: .keyAlgorithm
                    - rule: "!has(self.keySize) || has(self.issuerRef)"
                      message: "tls.keySize requires tls.issuerRef: the operator's own certificates use P-256"
                      fieldPath: .keySize
                    - rule: "!has(self.keySize) || self.keySize in (has(self.keyAlgorithm) && self.keyAlgorithm == 'RSA' ? [2048, 3072, 4096] : [256, 384])"
                      message: "tls.keySize must be 256 or 384 for ECDSA, and 2048, 3072 or 4096 with keyAlgorithm RSA"
                      fieldPath: .keySize
                  properties:
                    enabled:
                      description: Encrypts traffic and requires a certificate on all ports except the status ports. Immutable. Defaults to true.
                      type: boolean
                    issuerRef:
                      description: IssuerRef names the cert-manager issuer from which the operator requests all certificates, so that it holds no CA's key. Only certificates that the operator has requested are accepted, so the issuer may also sign for others. Changes need no restart.
                      type: object
                      required: [name]
                      properties:
                        name:
                          description: Name of the issuer.
                          type: string
                          minLength: 1
                          maxLength: 253
                        kind:
                          description: Kind of the issuer, such as ClusterIssuer. An Issuer must be in the cluster's namespace. Defaults to Issuer.
                          type: string
                          minLength: 1
                          maxLength: 63
                        group:
                          description: API group of the issuer. Defaults to cert-manager.io.
                          type: string
                          minLength: 1
                          maxLength: 253
                    keyAlgorithm:
                      description: Type of the keys in new requests to issuerRef. Defaults to ECDSA.
                      type: string
                      enum: [ECDSA, RSA]
                    keySize:
                      description: Size of those keys in bits, 256 or 384 for ECDSA, and 2048, 3072 or 4096 for RSA. The smallest is used if it is not set.
                      type: integer
                      format: int32
                      minimum: 256
                      maximum: 4096
                    issuerSecret:
                      description: Secret in the cluster's namespace that holds the signing CA as tls.crt and tls.key, for example from cert-manager. Without this or issuerRef, the operator generates a CA.
                      type: string
                      minLength: 1
                      maxLength: 253
                    additionalCAs:
                      description: Further CAs whose certificates are accepted, in PEM. Each can issue an administrator. List the CA that signs the certificates, not its root. Changes need no restart.
                      type: string
                      maxLength: 32768
                      pattern: "-----BEGIN CERTIFICATE-----"
                    leafValidDays:
                      description: Validity of pod and client certificates, in days. An issuer may shorten it. If it refuses the duration, the operator requests 30 days, 7 days and then 1 day. They are renewed after two thirds of their validity, without a restart. Defaults to 90.
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 825
                    revokeAdminCertificatesBefore:
                      description: Revokes the administrator's certificates that were issued before this time (RFC 3339), closes their connections, and puts a new one in the Secret NAME-client. Set it to the current time. Removing it does not undo the revocation.
                      type: string
                      format: date-time
                      maxLength: 40
                users:
                  description: Applications with access to only some keys. Each gets a Secret named NAME-user-USER. Changes apply within seconds, without a restart.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  maxItems: 200
                  x-kubernetes-validations:
                    # A stored list passes, also in an update of the status, where the API server may not ratchet.
                    - rule: "self.all(user, user.grants.all(grant, (size(grant.prefix) == 0) == (has(grant.allKeys) && grant.allKeys))) || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                      optionalOldSelf: true
                      message: "a grant needs either a prefix that is not empty, or an empty one with allKeys: true"
                  items:
                    description: UserSpec defines a user and the keys it can access.
                    type: object
                    required: [name, grants]
                    properties:
                      name:
                        description: Name of the user.
                        type: string
                        pattern: "^[a-z]([-a-z0-9]*[a-z0-9])?$"
                        minLength: 1
                        maxLength: 40
                      weight:
                        description: Share of a busy store's time, relative to other keyspaces and users. Defaults to 1.
                        type: integer
                        minimum: 1
                        maximum: 100
                      quota:
                        description: Size of the keys and values that the user can write, above which its puts are refused. If unset, there is no limit.
                        type: string
                        pattern: "^([1-9][0-9]{0,14}|[1-9][0-9]{0,5}([.][0-9]{1,3})?(Ki|Mi|Gi|k|M|G)|[1-9][0-9]{0,2}([.][0-9]{1,3})?(Ti|T))$"
                      revokeCertificatesBefore:
                        description: Revokes the user's certificates that were issued before this time (RFC 3339), closes their connections, and puts a new one in its Secret. Set it to the current time. Removing it does not undo the revocation.
                        type: string
                        format: date-time
                        maxLength: 40
                      secretNamespaces:
                        description: Other namespaces in which the operator keeps a copy of the user's Secret up to date. Each must have an empty Secret of the same name, whose annotation rheakv.io/copy-from is this cluster's NAMESPACE/NAME. Removing a namespace gives the user a new certificate, and revokes the earlier ones within three minutes.
                        type: array
                        x-kubernetes-list-type: set
                        maxItems: 16
                        items:
                          type: string
                          maxLength: 63
                          pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                      serviceAccounts:
                        description: ServiceAccounts whose tokens log in to the gateway as this user. The token's audience must be rheakv.io/NAMESPACE/NAME of this cluster. A ServiceAccount can belong to only one user.
                        type: array
                        x-kubernetes-list-type: map
                        x-kubernetes-list-map-keys: [namespace, name]
                        maxItems: 16
                        items:
                          description: ServiceAccountRef names a ServiceAccount.
                          type: object
                          required: [namespace, name]
                          properties:
                            namespace:
                              description: Namespace of the ServiceAccount.
                              type: string
                              maxLength: 63
                              pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                            name:
                              description: Name of the ServiceAccount.
                              type: string
                              maxLength: 253
                              pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                      grants:
                        description: Keys the user can read or write.
                        type: array
                        x-kubernetes-list-type: atomic
                        maxItems: 16
                        items:
                          description: GrantSpec grants access to all keys with a given prefix.
                          type: object
                          required: [prefix, access]
                          properties:
                            prefix:
                              description: Key prefix, such as team-a/. It is empty only with allKeys.
                              type: string
                              maxLength: 256
                            allKeys:
                              description: Confirms that the prefix is empty on purpose, so that it matches all keys.
                              type: boolean
                            access:
                              description: Either read or write. Write access includes read access.
                              type: string
                              enum: [read, write]
                teams:
                  description: TeamsSpec lets namespaces create RheaUsers, RheaKeyspaces and RheaData without an edit of this object. Each is confined to the native keys under NAMESPACE/. An edit that takes access from several namespaces, or leaves no team, is held until it is confirmed; see status.teams.
                  type: object
                  required: [namespaceSelector, maxQuota]
                  properties:
                    namespaceSelector:
                      description: TeamSelector selects the teams' namespaces. One that no longer matches loses its access and keeps its data.
                      type: object
                      required: [matchLabels]
                      properties:
                        matchLabels:
                          description: Labels a namespace must have. Choose one that teams cannot set themselves.
                          type: object
                          x-kubernetes-map-type: atomic
                          minProperties: 1
                          maxProperties: 20
                          additionalProperties:
                            type: string
                            maxLength: 63
                    maxQuota:
                      description: The most that a namespace's users can store together, such as 1Gi. The quotas of its keyspaces can add up to the same amount again.
                      type: string
                      pattern: "^([1-9][0-9]{0,14}|[1-9][0-9]{0,5}([.][0-9]{1,3})?(Ki|Mi|Gi|k|M|G)|[1-9][0-9]{0,2}([.][0-9]{1,3})?(Ti|T))$"
                    maxUsers:
                      description: The most RheaUsers in one namespace. If unset, 32.
                      type: integer
                      minimum: 0
                      maximum: 1800
                    sharedPrefixes:
                      description: Prefixes that every team's users may ask to read, such as shared/.
                      type: array
                      x-kubernetes-list-type: set
                      maxItems: 100
                      items:
                        type: string
                        minLength: 1
                        maxLength: 256
                    reservedPrefixes:
                      description: Prefixes that no namespace gets through its name, such as those that you write as the administrator. The shared prefixes, and those that users and dataGrants give to others for writing, are reserved too.
                      type: array
                      x-kubernetes-list-type: set
                      maxItems: 100
                      items:
                        type: string
                        minLength: 1
                        maxLength: 256
                dataGrants:
                  description: Native keys that RheaData objects in other namespaces may manage, besides a team's own prefix. Those in the cluster's own namespace may manage all keys.
                  type: array
                  x-kubernetes-list-type: atomic
                  maxItems: 1000
                  x-kubernetes-validations:
                    # A stored list passes, also in an update of the status, where the API server may not ratchet.
                    - rule: "self.all(grant, (size(grant.prefix) == 0) == (has(grant.allKeys) && grant.allKeys)) || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                      optionalOldSelf: true
                      message: "a grant needs either a prefix that is not empty, or an empty one with allKeys: true"
                  items:
                    description: DataGrant lets the RheaData objects of one namespace write under one prefix.
                    type: object
                    required: [namespace, prefix]
                    properties:
                      namespace:
                        description: Namespace of the objects.
                        type: string
                        maxLength: 63
                        pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                      prefix:
                        description: Their spec.prefix must start with this, such as team-a/. It is empty only with allKeys.
                        type: string
                        maxLength: 256
                      allKeys:
                        description: Confirms that the prefix is empty on purpose, so that it matches all keys.
                        type: boolean
                gateway:
                  description: GatewaySpec serves the HTTP API to the cluster's users, on port 443 of the Service NAME-gateway. An empty object turns it on. Requires TLS. No change restarts a store.
                  type: object
                  x-kubernetes-validations:
                    - rule: "!has(self.dnsNames) || self.dnsNames.all(name, !name.matches('-(pd|stores|etcd)[.][^.]+[.]svc'))"
                      message: "gateway.dnsNames must not name stores or PD: the gateway could pass for them"
                      fieldPath: .dnsNames
                  properties:
                    replicas:
                      description: Number of gateway pods. With autoscale, it is only the number to begin with. Defaults to 2.
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 100
                    autoscale:
                      description: GatewayAutoscaleSpec scales the gateways with their load. If unset, gateway.replicas sets their number.
                      type: object
                      x-kubernetes-validations:
                        - rule: "has(self.mode) && self.mode == 'External' ? !(has(self.minReplicas) || has(self.maxReplicas) || has(self.targetBusyPercent) || has(self.targetWatches) || has(self.scaleInDelaySeconds)) : has(self.maxReplicas)"
                          message: "gateway.autoscale needs either maxReplicas, or mode External and no other field"
                          fieldPath: .mode
                        - rule: "!has(self.maxReplicas) || self.maxReplicas >= (has(self.minReplicas) ? self.minReplicas : 2)"
                          message: "gateway.autoscale.maxReplicas must be at least gateway.autoscale.minReplicas (default 2)"
                          fieldPath: .maxReplicas
                      properties:
                        mode:
                          description: With Auto, the operator scales the gateways. With External, it leaves the replicas of the Deployment NAME-gateway to a HorizontalPodAutoscaler or to kubectl scale, but raises 0 to gateway.replicas. Defaults to Auto.
                          type: string
                          enum: [Auto, External]
                        minReplicas:
                          description: Minimum number of gateways. Defaults to 2.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 100
                        maxReplicas:
                          description: Maximum number of gateways.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 100
                        targetBusyPercent:
                          description: Target share of the time in which a gateway's event loop is busy, in percent. Defaults to 60.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 90
                        targetWatches:
                          description: Target number of open watches and waits for a lock on each gateway. Defaults to 6000.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 1000000
                        scaleInDelaySeconds:
                          description: Seconds for which fewer gateways must suffice before any is removed. Defaults to 300.
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 86400
                    resources:
                      description: ResourcesSpec sets the compute resources of each pod. Defaults to requests of 100m CPU and 128Mi memory, with no limits.
                      type: object
                      x-kubernetes-validations:
                        - rule: "!has(self.requests) || !has(self.limits) || !has(self.requests.cpu) || !has(self.limits.cpu) || quantity(string(self.requests.cpu)).compareTo(quantity(string(self.limits.cpu))) <= 0"
                          message: "resources.requests.cpu must not exceed resources.limits.cpu"
                          fieldPath: .requests.cpu
                        - rule: "!has(self.requests) || !has(self.limits) || !has(self.requests.memory) || !has(self.limits.memory) || quantity(string(self.requests.memory)).compareTo(quantity(string(self.limits.memory))) <= 0"
                          message: "resources.requests.memory must not exceed resources.limits.memory"
                          fieldPath: .requests.memory
                      properties:
                        requests:
                          description: ResourceRequests lists the resources reserved for the pod. An omitted request uses the limit if one is set, otherwise the default.
                          type: object
                          properties:
                            cpu:
                              description: CPU request in cores, such as 500m or 2. See resources for the default.
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory request in bytes, such as 512Mi. See resources for the default.
                              # A stored value stays valid. The API server's own ratcheting covers status updates only from 1.33.
                              # 1.29 drops optionalOldSelf, so the rule takes oldSelf with or without the optional.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Storage request for logs and temporary files, in bytes, such as 1Gi.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                        limits:
                          description: ResourceLimits caps the resources a pod may use. A pod that exceeds its memory limit is killed.
                          type: object
                          properties:
                            cpu:
                              description: CPU limit in cores, such as 500m or 2. Unlimited by default.
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory limit in bytes, such as 512Mi, and at least 64Mi. Unlimited by default.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('64Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a memory limit must be at least 64Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Storage limit for logs and temporary files, in bytes, such as 1Gi. Unlimited by default.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                    podTemplate:
                      description: PodTemplate is merged over the gateway's pods, whose container is named gateway.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        metadata:
                          description: PodMetadata adds labels and annotations to the pods.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                        spec:
                          description: Part of a Kubernetes PodSpec. Containers, env and volumes are merged by name. Rhea's container is named store, pd, backup or gateway.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                    service:
                      description: GatewayServiceSpec configures the Service NAME-gateway.
                      type: object
                      x-kubernetes-validations:
                        - rule: "!(has(self.nodePort) || has(self.externalTrafficPolicy)) || (has(self.type) && self.type != 'ClusterIP')"
                          message: "nodePort and externalTrafficPolicy require the type NodePort or LoadBalancer"
                          fieldPath: .type
                        - rule: "!(has(self.loadBalancerClass) || has(self.loadBalancerSourceRanges)) || (has(self.type) && self.type == 'LoadBalancer')"
                          message: "loadBalancerClass and loadBalancerSourceRanges require the type LoadBalancer"
                          fieldPath: .type
                      properties:
                        type:
                          description: Type of the Service. With NodePort or LoadBalancer, the NetworkPolicy opens the gateway to all addresses. Defaults to ClusterIP.
                          type: string
                          enum: [ClusterIP, NodePort, LoadBalancer]
                        trafficDistribution:
                          description: Which gateways a connection prefers. With None, it may go to any. PreferSameZone has no effect before Kubernetes 1.31, and PreferSameNode needs 1.34. Without it, connections stay in their zone while every zone with a ready gateway has at least two.
                          type: string
                          enum: [PreferSameZone, PreferSameNode, None]
                        nodePort:
                          description: Node port for the Service's first port. If unset, Kubernetes chooses one.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 65535
                        externalTrafficPolicy:
                          description: Local preserves the client's address, and uses only the pods on the node that receives the connection. If unset, Kubernetes uses Cluster.
                          type: string
                          enum: [Cluster, Local]
                        loadBalancerClass:
                          description: Load balancer implementation to use. After a change, delete the Service, because Kubernetes cannot update this field.
                          type: string
                          minLength: 1
                          maxLength: 317
                        loadBalancerSourceRanges:
                          description: Client networks that the load balancer admits, in CIDR notation. If unset, it admits all.
                          type: array
                          x-kubernetes-list-type: atomic
                          maxItems: 100
                          items:
                            type: string
                            maxLength: 49
                            pattern: "^[0-9a-fA-F.:]+/[0-9]{1,3}$"
                        metadata:
                          description: MetadataSpec adds labels and annotations to an object that the operator creates. Changes apply to existing objects, without a restart.
                          type: object
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                    dnsNames:
                      description: More DNS names or IP addresses for the certificate that the operator issues to the gateway, such as that of a load balancer. Changes apply without a restart.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 16
                      items:
                        type: string
                        maxLength: 253
                        pattern: "^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*|([0-9a-fA-F]{1,4}:){7}[0-9a-fA-F]{1,4}|([0-9a-fA-F]{1,4}(:[0-9a-fA-F]{1,4}){0,6})?::([0-9a-fA-F]{1,4}(:[0-9a-fA-F]{1,4}){0,6})?)$"
                    certificateSecret:
                      description: Secret in the cluster's namespace with a server certificate of your own, as tls.crt and tls.key. Clients that ask for one of its names get it instead of the operator's. Renewals apply without a restart.
                      type: string
                      minLength: 1
                      maxLength: 253
                    issuers:
                      description: OpenID Connect issuers whose tokens log in as the RheaUsers that list a matching subject. The gateway fetches their keys.
                      type: array
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys: [name]
                      maxItems: 16
                      x-kubernetes-validations:
                        - rule: "self.all(issuer, issuer.name != 'kubernetes')"
                          message: "the issuer name kubernetes is reserved for the cluster's own users"
                      items:
                        description: TokenIssuer says whose tokens to trust, and how to read them.
                        type: object
                        required: [name, url, audience]
                        properties:
                          name:
                            description: Name by which subjects and history refer to it. It cannot be kubernetes.
                            type: string
                            maxLength: 63
                            pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                          url:
                            description: The https URL in the claim iss of its tokens, below which it serves its discovery document.
                            type: string
                            maxLength: 512
                            pattern: "^https://[A-Za-z0-9.-]+(:[1-9][0-9]{0,3}|:[1-5][0-9]{4})?(/[^?# ]*)?$"
                          audience:
                            description: Value that the claim aud must have.
                            type: string
                            minLength: 1
                            maxLength: 256
                          usernameClaim:
                            description: Claim that names the person or job. An email must be verified. If unset, sub.
                            type: string
                            minLength: 1
                            maxLength: 256
                          groupsClaim:
                            description: Claim that lists the groups. If unset, no group matches.
                            type: string
                            minLength: 1
                            maxLength: 256
                          groupsMaxAgeSeconds:
                            description: Age of a token, in seconds, from which its groups no longer count. If unset, 900.
                            type: integer
                            format: int32
                            minimum: 60
                            maximum: 86400
                          clientId:
                            description: Client that rheactl login uses. If unset, the audience.
                            type: string
                            minLength: 1
                            maxLength: 256
                          scopes:
                            description: Scopes that rheactl login asks for.
                            type: array
                            x-kubernetes-list-type: atomic
                            maxItems: 16
                            items:
                              type: string
                              minLength: 1
                              maxLength: 256
                          certificateAuthority:
                            description: CA certificates of the issuer's server, in PEM. If unset, the public ones.
                            type: string
                            minLength: 1
                            maxLength: 16384
                    proxyGroups:
                      description: With teams, the Kubernetes groups that may reach the gateway through the API server's proxy, as kubectl rhea --user does. That gives no keys. An empty list closes this route. If unset, system:authenticated.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 32
                      items:
                        type: string
                        minLength: 1
                        maxLength: 256
                etcd:
                  description: EtcdSpec configures etcd's API, by which the stores serve RheaKeyspaces.
                  type: object
                  x-kubernetes-validations:
                    - rule: "!has(self.dnsNames) || self.dnsNames.all(name, !name.matches('-(pd|stores)[.][^.]+[.]svc'))"
                      message: "etcd.dnsNames must not name stores or PD: every store gets these names, and could pass for another process"
                      fieldPath: .dnsNames
                  properties:
                    enabled:
                      description: Serves keyspaces on port 2379 of the Service NAME-etcd. Requires TLS. A change restarts the stores one at a time; turning it off keeps the data. Defaults to false.
                      type: boolean
                    allowedNamespaces:
                      description: Other namespaces whose RheaKeyspaces may use this cluster, with any quota. The cluster's own namespace and those of spec.teams need no entry.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 1000
                      items:
                        type: string
                        maxLength: 63
                        pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                    service:
                      description: EtcdServiceSpec configures the Service NAME-etcd.
                      type: object
                      x-kubernetes-validations:
                        - rule: "!(has(self.nodePort) || has(self.externalTrafficPolicy)) || (has(self.type) && self.type != 'ClusterIP')"
                          message: "nodePort and externalTrafficPolicy require the type NodePort or LoadBalancer"
                          fieldPath: .type
                        - rule: "!(has(self.loadBalancerClass) || has(self.loadBalancerSourceRanges)) || (has(self.type) && self.type == 'LoadBalancer')"
                          message: "loadBalancerClass and loadBalancerSourceRanges require the type LoadBalancer"
                          fieldPath: .type
                      properties:
                        type:
                          description: Type of the Service. With NodePort or LoadBalancer, the NetworkPolicy opens port 2379 to all addresses unless a clientNamespaceSelector applies. Defaults to ClusterIP.
                          type: string
                          enum: [ClusterIP, NodePort, LoadBalancer]
                        nodePort:
                          description: Node port for the Service's first port. If unset, Kubernetes chooses one.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 65535
                        externalTrafficPolicy:
                          description: Local preserves the client's address, and uses only the pods on the node that receives the connection. If unset, Kubernetes uses Cluster.
                          type: string
                          enum: [Cluster, Local]
                        loadBalancerClass:
                          description: Load balancer implementation to use. After a change, delete the Service, because Kubernetes cannot update this field.
                          type: string
                          minLength: 1
                          maxLength: 317
                        loadBalancerSourceRanges:
                          description: Client networks that the load balancer admits, in CIDR notation. If unset, it admits all.
                          type: array
                          x-kubernetes-list-type: atomic
                          maxItems: 100
                          items:
                            type: string
                            maxLength: 49
                            pattern: "^[0-9a-fA-F.:]+/[0-9]{1,3}$"
                        metadata:
                          description: MetadataSpec adds labels and annotations to an object that the operator creates. Changes apply to existing objects, without a restart.
                          type: object
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                    keyspacePorts:
                      description: Ports of the stores and of the Service NAME-etcd that each serve one keyspace. A change restarts the stores one at a time.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 64
                      x-kubernetes-validations:
                        - rule: "self.all(a, self.exists_one(b, a.port == b.port || a.keyspace == b.keyspace))"
                          message: "etcd.keyspacePorts must not repeat a keyspace or a port"
                      items:
                        description: KeyspacePort dedicates a port to a keyspace.
                        type: object
                        required: [keyspace, port]
                        properties:
                          keyspace:
                            description: Name of the keyspace. For a RheaKeyspace in another namespace, this is its status.keyspaceName.
                            type: string
                            maxLength: 63
                            pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                          port:
                            description: The port. In a local cluster, store N listens on this port plus 100 times N.
                            type: integer
                            minimum: 2400
                            maximum: 2499
                    serverNames:
                      description: TLS server names that select a keyspace on port 2379. They are added to the stores' certificates, and you point them at the Service. A change restarts the stores one at a time.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 16
                      x-kubernetes-validations:
                        - rule: "self.all(a, self.exists_one(b, a.host == b.host))"
                          message: "etcd.serverNames must not repeat a host"
                        - rule: "self.all(a, !a.host.matches('-(pd|stores)[.][^.]+[.]svc'))"
                          message: "etcd.serverNames must not name stores or PD: every store gets these names, and could pass for another process"
                      items:
                        description: KeyspaceServerName maps a TLS server name to a keyspace.
                        type: object
                        required: [keyspace, host]
                        properties:
                          keyspace:
                            description: Name of the keyspace. For a RheaKeyspace in another namespace, this is its status.keyspaceName.
                            type: string
                            maxLength: 63
                            pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                          host:
                            description: The DNS name that the keyspace's clients dial.
                            type: string
                            maxLength: 253
                            pattern: "^([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?[.])*[a-z]([-a-z0-9]{0,61}[a-z0-9])?$"
                    keyspaceDomain:
                      description: The TLS server name KEYSPACE.DOMAIN selects that keyspace on port 2379, so new keyspaces need no restart. The stores' certificates get a wildcard name, and you provide the wildcard DNS record. A change restarts the stores one at a time.
                      type: string
                      maxLength: 189
                      pattern: "^([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?[.])+[a-z]([-a-z0-9]{0,61}[a-z0-9])?$"
                      x-kubernetes-validations:
                        - rule: "!self.matches('[.]svc([.]|$)')"
                          message: "etcd.keyspaceDomain must not be a domain of Services: its wildcard would let stores pass for them"
                    dnsNames:
                      description: More DNS names or IP addresses for the stores' certificates, such as that of your own load balancer. Changes apply without a restart.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 16
                      items:
                        type: string
                        maxLength: 253
                        pattern: "^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*|([0-9a-fA-F]{1,4}:){7}[0-9a-fA-F]{1,4}|([0-9a-fA-F]{1,4}(:[0-9a-fA-F]{1,4}){0,6})?::([0-9a-fA-F]{1,4}(:[0-9a-fA-F]{1,4}){0,6})?)$"
                    clientNamespaceSelector:
                      description: NamespaceSelector selects the namespaces that may connect to port 2379. If unset, networkPolicy.clientNamespaceSelector applies.
                      type: object
                      properties:
                        matchLabels:
                          description: Labels a namespace must have. If unset, all namespaces match.
                          type: object
                          x-kubernetes-map-type: atomic
                          maxProperties: 20
                          additionalProperties:
                            type: string
                            maxLength: 63
                plugins:
                  description: PluginsSpec names modules with your own handlers, checkers and schedulers for the placement driver. Its members load them when they start, and on Kubernetes a change here restarts them one at a time.
                  type: object
                  properties:
                    configMap:
                      description: Name of a ConfigMap in the cluster's namespace. Each of its keys that ends in .mjs is a module. Do not edit it; create one with a new name. Members cannot start without it.
                      type: string
                      maxLength: 253
                      pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                    paths:
                      description: Modules, or folders of them, in the members' own file system. On Kubernetes, they must be in the image.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 64
                      items:
                        type: string
                        maxLength: 1024
                        pattern: "^[^,$]+$"
                procedures:
                  description: ProceduresSpec names the modules of the procedures that clients can execute. Stores load them when they start, and a change here restarts the stores one at a time.
                  type: object
                  properties:
                    configMap:
                      description: Name of a ConfigMap in the cluster's namespace. Each of its keys that ends in .mjs or .js is a module. Do not edit it; create one with a new name. Stores cannot start without it.
                      type: string
                      maxLength: 253
                      pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                    paths:
                      description: Modules, or folders of them, in the stores' own file system. On Kubernetes, they must be in the image.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 64
                      items:
                        type: string
                        maxLength: 1024
                        pattern: "^[^,$]+$"
                networkPolicy:
                  description: NetworkPolicySpec controls network access to the pods.
                  type: object
                  properties:
                    enabled:
                      description: Whether to create a NetworkPolicy for the cluster's pods. Defaults to true.
                      type: boolean
                    clientNamespaceSelector:
                      description: NamespaceSelector selects the namespaces that clients may connect from. Defaults to all namespaces. Clients still need a certificate.
                      type: object
                      properties:
                        matchLabels:
                          description: Labels a namespace must have. If unset, all namespaces match.
                          type: object
                          x-kubernetes-map-type: atomic
                          maxProperties: 20
                          additionalProperties:
                            type: string
                            maxLength: 63
                    metricsNamespaceSelector:
                      description: NamespaceSelector selects the namespaces that may read metrics and status pages. If unset, every address may.
                      type: object
                      properties:
                        matchLabels:
                          description: Labels a namespace must have. If unset, all namespaces match.
                          type: object
                          x-kubernetes-map-type: atomic
                          maxProperties: 20
                          additionalProperties:
                            type: string
                            maxLength: 63
                    apiServerCIDRs:
                      description: The addresses from which the API server's proxy reaches the gateway's pods, for kubectl rhea --user. Agents in kube-system, such as Konnectivity's, need none. If unset, every address may, unless clientNamespaceSelector is set.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 32
                      items:
                        type: string
                        maxLength: 43
                        pattern: "^[0-9a-fA-F:.]+/[0-9]{1,3}$"
                    backupEgress:
                      description: What backup and restore pods may reach besides the cluster and DNS. If unset, any address if they use S3 or a podTemplate, and otherwise none.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 20
                      items:
                        description: EgressRule allows connections, as in a NetworkPolicy.
                        type: object
                        properties:
                          to:
                            description: Destinations. If unset, all addresses.
                            type: array
                            x-kubernetes-list-type: atomic
                            minItems: 1
                            maxItems: 200
                            items:
                              description: EgressPeer is either an ipBlock, or the pods that the selectors match.
                              type: object
                              minProperties: 1
                              properties:
                                ipBlock:
                                  description: IpBlock is a range of addresses.
                                  type: object
                                  required: [cidr]
                                  properties:
                                    cidr:
                                      description: The range, such as 192.0.2.0/24.
                                      type: string
                                      maxLength: 49
                                      pattern: "^[0-9A-Fa-f:.]+/[0-9]{1,3}$"
                                    except:
                                      description: Ranges within it to leave out.
                                      type: array
                                      x-kubernetes-list-type: atomic
                                      maxItems: 20
                                      items:
                                        type: string
                                        maxLength: 49
                                        pattern: "^[0-9A-Fa-f:.]+/[0-9]{1,3}$"
                                namespaceSelector:
                                  description: NamespaceSelector selects the pods' namespaces. If unset, the cluster's own.
                                  type: object
                                  properties:
                                    matchLabels:
                                      description: Labels a namespace must have. If unset, all namespaces match.
                                      type: object
                                      x-kubernetes-map-type: atomic
                                      maxProperties: 20
                                      additionalProperties:
                                        type: string
                                        maxLength: 63
                                podSelector:
                                  description: PodSelector selects pods. If unset, all pods of the namespaces.
                                  type: object
                                  properties:
                                    matchLabels:
                                      description: Labels a pod must have.
                                      type: object
                                      x-kubernetes-map-type: atomic
                                      maxProperties: 20
                                      additionalProperties:
                                        type: string
                                        maxLength: 63
                          ports:
                            description: Destination ports. If unset, all ports.
                            type: array
                            x-kubernetes-list-type: atomic
                            minItems: 1
                            maxItems: 20
                            items:
                              description: EgressPort is a port of the destination. Behind a Service, it is the pod's port.
                              type: object
                              required: [port]
                              properties:
                                port:
                                  description: Port number.
                                  type: integer
                                  format: int32
                                  minimum: 1
                                  maximum: 65535
                                protocol:
                                  description: The protocol. If unset, TCP.
                                  type: string
                                  enum: [TCP, UDP]
                backup:
                  description: BackupSpec turns on continuous backup. Changing it restarts only the backup agent.
                  type: object
                  required: [destination]
                  properties:
                    destination:
                      description: BackupLocation is where backups are written.
                      type: object
                      x-kubernetes-validations:
                        - rule: "has(self.s3) != has(self.directory)"
                          message: "a backup location needs exactly one of s3 and directory"
                      properties:
                        s3:
                          description: S3Location is a bucket of Amazon S3 or a compatible server.
                          type: object
                          required: [url]
                          properties:
                            url:
                              description: Bucket and optional prefix, as s3://BUCKET/PREFIX.
                              type: string
                              maxLength: 512
                              pattern: "^s3://[A-Za-z0-9][-A-Za-z0-9._]*(/.*)?$"
                            endpoint:
                              description: URL of the server. If unset, Amazon S3 is used.
                              type: string
                              maxLength: 512
                              pattern: "^https?://[^@ ]+$"
                            region:
                              description: Region of the bucket.
                              type: string
                              maxLength: 63
                              pattern: "^[-A-Za-z0-9_]+$"
                            credentialsSecret:
                              description: Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and optionally AWS_SESSION_TOKEN.
                              type: string
                              maxLength: 253
                              pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                            serviceAccountName:
                              description: ServiceAccount for workload identity, instead of credentialsSecret.
                              type: string
                              maxLength: 253
                              pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                            caSecret:
                              description: Secret whose ca.crt verifies the endpoint, in addition to the public CAs.
                              type: string
                              maxLength: 253
                              pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                            addressingStyle:
                              description: Path sends requests to HOST/BUCKET, and Virtual to BUCKET.HOST. If unset, Path with an endpoint, and otherwise Virtual where the bucket's name allows it.
                              type: string
                              enum: [Path, Virtual]
                            proxy:
                              description: URL of an HTTP proxy for S3 and STS. For one that needs a password, set HTTPS_PROXY through podTemplate instead.
                              type: string
                              maxLength: 512
                              pattern: "^https?://[^@ ]+$"
                            serverSideEncryption:
                              description: ServerSideEncryption is requested with each upload. Reading does not need it. If unset, the bucket's default applies.
                              type: object
                              required: [algorithm]
                              x-kubernetes-validations:
                                - rule: "!has(self.kmsKeyId) || self.algorithm != 'AES256'"
                                  message: "kmsKeyId needs the algorithm aws:kms or aws:kms:dsse"
                              properties:
                                algorithm:
                                  description: The value of the header x-amz-server-side-encryption.
                                  type: string
                                  enum: [AES256, "aws:kms", "aws:kms:dsse"]
                                kmsKeyId:
                                  description: ID, alias or ARN of the KMS key. If unset, the server chooses the key.
                                  type: string
                                  maxLength: 2048
                                  pattern: "^[!-~]+$"
                        directory:
                          description: DirectoryLocation is a directory on a volume, or on the machine of a local cluster.
                          type: object
                          required: [path]
                          properties:
                            path:
                              description: On Kubernetes, a path within the claim. For a local cluster, an absolute path or one relative to the cluster file.
                              type: string
                              minLength: 1
                              maxLength: 512
                            claimName:
                              description: An existing PersistentVolumeClaim, which the operator never deletes. Required on Kubernetes.
                              type: string
                              maxLength: 253
                              pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                        encryptionKeySecret:
                          description: Secret whose entry named key holds encryption keys, one per line. The first encrypts, and all decrypt. If unset, backups are not encrypted.
                          type: string
                          maxLength: 253
                          pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                    schedule:
                      description: When a new base backup starts, as a cron expression with five fields, in UTC. If unset, once a day.
                      type: string
                      maxLength: 100
                      pattern: "^(@[a-z]+|[^ ]+( +[^ ]+){4})$"
                    retention:
                      description: How far back a restore can go, in hours or days, such as 36h or 30d. Defaults to 7d.
                      type: string
                      pattern: "^[1-9][0-9]{0,3}[hd]$"
                    supersedeClusterId:
                      description: Lets a new cluster start empty, or from the older data that restoreFrom names, although the destination has backups of the former cluster with this ID, which the Restored condition names. They are kept. It has no effect once a later cluster has archived there.
                      type: integer
                      format: int64
                      minimum: 1
                    fullBases:
                      description: Copies unchanged regions into each base too, for a bucket that locks objects for a limited time. If unset, a base refers to older objects.
                      type: boolean
                    verifyInterval:
                      description: How often new objects are read back, from 1m to 99m or from 1h to 12h. If unset, every 6h.
                      type: string
                      pattern: "^([1-9][0-9]?m|([1-9]|1[0-2])h)$"
                    fullVerifyInterval:
                      description: How often all that the newest point needs is read back, in hours or days. If unset, every 7d.
                      type: string
                      pattern: "^[1-9][0-9]{0,3}[hd]$"
                    allowedRestores:
                      description: The RheaKeyspaces whose restoreFrom may read these backups. If unset, none may. Changes apply without a restart.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 1000
                      items:
                        description: AllowedRestore lets one RheaKeyspace read every archived state of one keyspace.
                        type: object
                        required: [name]
                        properties:
                          name:
                            description: Name of the RheaKeyspace.
                            type: string
                            maxLength: 63
                            pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                          namespace:
                            description: Its namespace. If unset, the cluster's.
                            type: string
                            maxLength: 63
                            pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                          keyspace:
                            description: The keyspace that it may name in restoreFrom.keyspace. If unset, its own.
                            type: string
                            maxLength: 63
                            pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                    resources:
                      description: ResourcesSpec sets the compute resources of the backup pods. Defaults to requests of 100m CPU and 256Mi memory, with no limits.
                      type: object
                      properties:
                        requests:
                          description: ResourceRequests lists the resources reserved for the pod. An omitted request uses the limit if one is set, otherwise the default.
                          type: object
                          properties:
                            cpu:
                              description: CPU request in cores, such as 500m or 2. See resources for the default.
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory request in bytes, such as 512Mi. See resources for the default.
                              # A stored value stays valid. The API server's own ratcheting covers status updates only from 1.33.
                              # 1.29 drops optionalOldSelf, so the rule takes oldSelf with or without the optional.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Storage request for logs and temporary files, in bytes, such as 1Gi.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                        limits:
                          description: ResourceLimits caps the resources a pod may use. A pod that exceeds its memory limit is killed.
                          type: object
                          properties:
                            cpu:
                              description: CPU limit in cores, such as 500m or 2. Unlimited by default.
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory limit in bytes, such as 512Mi, and at least 64Mi. Unlimited by default.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('64Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a memory limit must be at least 64Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Storage limit for logs and temporary files, in bytes, such as 1Gi. Unlimited by default.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                    podTemplate:
                      description: PodTemplate is merged over the backup pods, whose container is named backup.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        metadata:
                          description: PodMetadata adds labels and annotations to the pods.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                        spec:
                          description: Part of a Kubernetes PodSpec. Containers, env and volumes are merged by name. Rhea's container is named store, pd, backup or gateway.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                restoreFrom:
                  description: RestoreSpec fills a new cluster from a backup before it serves clients. It also acts after the loss of all volumes, but never on a cluster that has data. It can stay in the manifest, but with a leftover source, sourceClusterId, time or id the cluster stays closed after the next loss.
                  type: object
                  x-kubernetes-validations:
                    - rule: "!(has(self.time) && has(self.id))"
                      message: "restoreFrom.time and restoreFrom.id are mutually exclusive"
                  properties:
                    ifExists:
                      description: Starts the cluster empty if backup.destination has no backups, and otherwise restores once the former cluster has stopped archiving there. If unset, or with source, sourceClusterId, time or id, a missing backup is a failure.
                      type: boolean
                    source:
                      description: BackupLocation is where the backup is read. If unset, backup.destination is used.
                      type: object
                      x-kubernetes-validations:
                        - rule: "has(self.s3) != has(self.directory)"
                          message: "a backup location needs exactly one of s3 and directory"
                      properties:
                        s3:
                          description: S3Location is a bucket of Amazon S3 or a compatible server.
                          type: object
                          required: [url]
                          properties:
                            url:
                              description: Bucket and optional prefix, as s3://BUCKET/PREFIX.
                              type: string
                              maxLength: 512
                              pattern: "^s3://[A-Za-z0-9][-A-Za-z0-9._]*(/.*)?$"
                            endpoint:
                              description: URL of the server. If unset, Amazon S3 is used.
                              type: string
                              maxLength: 512
                              pattern: "^https?://[^@ ]+$"
                            region:
                              description: Region of the bucket.
                              type: string
                              maxLength: 63
                              pattern: "^[-A-Za-z0-9_]+$"
                            credentialsSecret:
                              description: Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and optionally AWS_SESSION_TOKEN.
                              type: string
                              maxLength: 253
                              pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                            serviceAccountName:
                              description: ServiceAccount for workload identity, instead of credentialsSecret.
                              type: string
                              maxLength: 253
                              pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                            caSecret:
                              description: Secret whose ca.crt verifies the endpoint, in addition to the public CAs.
                              type: string
                              maxLength: 253
                              pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                            addressingStyle:
                              description: Path sends requests to HOST/BUCKET, and Virtual to BUCKET.HOST. If unset, Path with an endpoint, and otherwise Virtual where the bucket's name allows it.
                              type: string
                              enum: [Path, Virtual]
                            proxy:
                              description: URL of an HTTP proxy for S3 and STS. For one that needs a password, set HTTPS_PROXY through podTemplate instead.
                              type: string
                              maxLength: 512
                              pattern: "^https?://[^@ ]+$"
                            serverSideEncryption:
                              description: ServerSideEncryption is requested with each upload. Reading does not need it. If unset, the bucket's default applies.
                              type: object
                              required: [algorithm]
                              x-kubernetes-validations:
                                - rule: "!has(self.kmsKeyId) || self.algorithm != 'AES256'"
                                  message: "kmsKeyId needs the algorithm aws:kms or aws:kms:dsse"
                              properties:
                                algorithm:
                                  description: The value of the header x-amz-server-side-encryption.
                                  type: string
                                  enum: [AES256, "aws:kms", "aws:kms:dsse"]
                                kmsKeyId:
                                  description: ID, alias or ARN of the KMS key. If unset, the server chooses the key.
                                  type: string
                                  maxLength: 2048
                                  pattern: "^[!-~]+$"
                        directory:
                          description: DirectoryLocation is a directory on a volume, or on the machine of a local cluster.
                          type: object
                          required: [path]
                          properties:
                            path:
                              description: On Kubernetes, a path within the claim. For a local cluster, an absolute path or one relative to the cluster file.
                              type: string
                              minLength: 1
                              maxLength: 512
                            claimName:
                              description: An existing PersistentVolumeClaim, which the operator never deletes. Required on Kubernetes.
                              type: string
                              maxLength: 253
                              pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                        encryptionKeySecret:
                          description: Secret whose entry named key holds encryption keys, one per line. The first encrypts, and all decrypt. If unset, backups are not encrypted.
                          type: string
                          maxLength: 253
                          pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                    time:
                      description: Restores the last point at or before this time (RFC 3339). Without time and id, the newest point is restored.
                      type: string
                      format: date-time
                    id:
                      description: ID of the point to restore, from a RheaBackup's status or rheactl backup list.
                      type: string
                      minLength: 1
                      maxLength: 200
                    revisionMargin:
                      description: Added to revisions, so that they never go back. If unset, it follows from the age of the backup.
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 1000000000000000
                    sourceClusterId:
                      description: ID of the cluster whose backups are restored. Needed only if unrelated clusters have written to the source.
                      type: integer
                      format: int64
                      minimum: 1
                    sequenceMargin:
                      description: Added to sequences, so that they never go back. If unset, it follows from the age of the backup.
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 1000000000000000
                    resources:
                      description: ResourcesSpec sets the compute resources of the restore pod. If unset, backup.resources applies.
                      type: object
                      properties:
                        requests:
                          description: ResourceRequests lists the resources reserved for the pod. An omitted request uses the limit if one is set, otherwise the default.
                          type: object
                          properties:
                            cpu:
                              description: CPU request in cores, such as 500m or 2. See resources for the default.
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory request in bytes, such as 512Mi. See resources for the default.
                              # A stored value stays valid. The API server's own ratcheting covers status updates only from 1.33.
                              # 1.29 drops optionalOldSelf, so the rule takes oldSelf with or without the optional.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Storage request for logs and temporary files, in bytes, such as 1Gi.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                        limits:
                          description: ResourceLimits caps the resources a pod may use. A pod that exceeds its memory limit is killed.
                          type: object
                          properties:
                            cpu:
                              description: CPU limit in cores, such as 500m or 2. Unlimited by default.
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory limit in bytes, such as 512Mi, and at least 64Mi. Unlimited by default.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('64Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a memory limit must be at least 64Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Storage limit for logs and temporary files, in bytes, such as 1Gi. Unlimited by default.
                              x-kubernetes-validations:
                                - rule: "string(self) == '0' || quantity(string(self)).compareTo(quantity('1Mi')) >= 0 || dyn(oldSelf) in [dyn(self), dyn(optional.of(self))]"
                                  optionalOldSelf: true
                                  message: "a quantity of bytes must be at least 1Mi: use a unit such as Mi or Gi (512Mi, not 512m, which is half a byte)"
                              x-kubernetes-int-or-string: true
                              anyOf: [{type: integer}, {type: string}]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                    podTemplate:
                      description: PodTemplate is merged over the restore pod, whose container is named backup. If unset, backup.podTemplate applies.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        metadata:
                          description: PodMetadata adds labels and annotations to the pods.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            labels:
                              description: Labels to add. The operator's own cannot be changed.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/') && !key.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))"
                                  message: "label keys must be valid and not reserved: the operator sets rheakv.io/* and app.kubernetes.io/name, instance, component and managed-by"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 63
                                pattern: "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
                            annotations:
                              description: Annotations to add. The prefix rheakv.io/ is reserved.
                              type: object
                              x-kubernetes-validations:
                                - rule: "self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !key.startsWith('rheakv.io/'))"
                                  message: "annotation keys must be valid and not reserved: the operator sets rheakv.io/*"
                              maxProperties: 64
                              additionalProperties:
                                type: string
                        spec:
                          description: Part of a Kubernetes PodSpec. Containers, env and volumes are merged by name. Rhea's container is named store, pd, backup or gateway.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                standby:
                  description: StandbySpec sets the cluster's role among those that share backup.destination. If unset, the cluster is to be the primary.
                  type: object
                  required: [enabled]
                  x-kubernetes-validations:
                    - rule: "!has(self.failoverFromEpoch) || !self.enabled"
                      message: "standby.failoverFromEpoch requires enabled: false; remove it to make this cluster a standby"
                      fieldPath: .failoverFromEpoch
                    - rule: "!has(self.drill) || !self.drill || self.enabled"
                      message: "standby.drill requires enabled: true; remove it to make this cluster the primary"
                      fieldPath: .drill
                  properties:
                    enabled:
                      description: Makes the cluster follow the primary's backups and refuse clients. A new cluster then ignores restoreFrom. The roles are swapped once it is true on the primary and false on a standby.
                      type: boolean
                    drill:
                      description: Opens this standby for clients and writes, unknown to the primary. It does not follow meanwhile. Turning it off discards those writes.
                      type: boolean
                    sourceClusterId:
                      description: ID of the cluster that a new standby follows. Needed only if unrelated clusters have written to backup.destination.
                      type: integer
                      format: int64
                      minimum: 1
                    failoverFromEpoch:
                      description: Promotes this standby without the primary, and so without the writes that it has not received. Set it to status.standby.epoch. It has no effect in any other epoch.
                      type: integer
                      format: int64
                      minimum: 1
                    revisionMargin:
                      description: Added to revisions by a failover, so that they never go back. If unset, it follows from the age of the applied point.
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 1000000000000000
                    sequenceMargin:
                      description: Added to sequences by a failover, so that they never go back. If unset, it follows from the age of the applied point.
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 1000000000000000
            status:
              description: RheaClusterStatus is the most recently observed state of the cluster. Read-only.
              type: object
              default: {observedGeneration: -1}
              properties:
                observedGeneration:
                  description: The metadata.generation that this status reflects; -1 until the operator has seen the cluster.
                  type: integer
                  format: int64
                conditions:
                  description: Current conditions. Ready, Reconciling and Stalled follow kstatus; the others are Available, QuorumHealthy, Blocked, ReplicasSpread, BackupHealthy, Restored and Primary.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    description: Condition describes one aspect of the cluster's state and when it last changed.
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
                        description: Human-readable details, with names and counts.
                        type: string
                      lastTransitionTime:
                        description: When the status last changed (RFC 3339).
                        type: string
                        format: date-time
                      observedGeneration:
                        description: The metadata.generation that this condition reflects.
                        type: integer
                        format: int64
                replicas:
                  description: Number of serving stores, excluding those being removed.
                  type: integer
                  format: int32
                wantedReplicas:
                  description: Number of stores that the spec or the autoscaler asks for.
                  type: integer
                  format: int32
                selector:
                  description: Label selector for the store pods, used by the scale subresource.
                  type: string
                clusterId:
                  description: Cluster ID shared by all processes. Generated when the cluster is created and stored with its volumes.
                  type: integer
                  format: int64
                image:
                  description: Image that the cluster runs. During a rollout, the previous one. New pods get it if the spec names no version or image.
                  type: string
                minVolumeSizes:
                  description: MinVolumeSizes has the size of the smallest bound volume of each kind, or 0 if there is none. The spec's sizes can be lowered this far.
                  type: object
                  required: [pd, data, log]
                  properties:
                    pd:
                      description: Lower bound of pd.storage.size.
                      type: string
                      maxLength: 32
                    data:
                      description: Lower bound of stores.storage.size.
                      type: string
                      maxLength: 32
                    log:
                      description: Lower bound of stores.logStorage.size.
                      type: string
                      maxLength: 32
                pd:
                  description: PdStatus is the observed state of the placement driver (PD).
                  type: object
                  required: [ready]
                  properties:
                    ready:
                      description: Whether PD is responding.
                      type: boolean
                    members:
                      description: Number of running members.
                      type: integer
                      format: int32
                    leader:
                      description: Name of the current leader, if any.
                      type: string
                    message:
                      description: Why PD is not responding.
                      type: string
                    hasLostData:
                      description: True while PD runs without its records, until they are rebuilt from the stores.
                      type: boolean
                    nextOrdinal:
                      description: Ordinal that the next member's name will end in.
                      type: integer
                      format: int32
                    list:
                      description: Status of each member.
                      type: array
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys: [name]
                      items:
                        description: PdMemberStatus is the observed state of a PD member.
                        type: object
                        required: [name, state, ready]
                        properties:
                          name:
                            description: Name of the member. Names are never reused.
                            type: string
                          id:
                            description: Member ID. Unset until the member has joined.
                            type: integer
                            format: int64
                          state:
                            description: One of Pending (not yet running), Starting, Up, Silent (running, but the other members are not hearing from it), Down, Dead or Removed.
                            type: string
                            enum: [Pending, Starting, Up, Silent, Down, Dead, Removed]
                          ready:
                            description: Whether it is serving requests.
                            type: boolean
                          node:
                            description: Node the member is running on.
                            type: string
                          message:
                            description: Reason for the current state.
                            type: string
                stores:
                  description: Status of each store.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items:
                    description: StoreStatus is the observed state of a store.
                    type: object
                    required: [name, state, ready]
                    properties:
                      name:
                        description: Name of the store. Names are never reused.
                        type: string
                      id:
                        description: Store ID assigned by PD. Unset until the store has registered.
                        type: integer
                        format: int64
                      state:
                        description: One of Pending (not yet running), Starting, Up, Silent (running, but PD is not receiving its heartbeats), Down, Dead, Draining or Removed.
                        type: string
                        enum: [Pending, Starting, Up, Silent, Down, Dead, Draining, Removed]
                      ready:
                        description: Whether it is serving requests.
                        type: boolean
                      leaders:
                        description: Number of regions this store leads.
                        type: integer
                        format: int32
                      regions:
                        description: Number of regions with a peer on this store.
                        type: integer
                        format: int32
                      pendingPeers:
                        description: Number of lagging peers on this store.
                        type: integer
                        format: int32
                      volumeSize:
                        description: Capacity of the store's data volume. Unset until the volume is bound.
                        type: string
                      drainedRatio:
                        description: Fraction of the store's regions moved off so far, from 0 to 1. Only set while draining.
                        type: number
                      node:
                        description: Node the store is running on, or that its volume is bound to.
                        type: string
                      version:
                        description: Tag of the image the store is running.
                        type: string
                      message:
                        description: Reason for the current state.
                        type: string
                regions:
                  description: RegionsStatus holds region counts. Unset until PD has responded.
                  type: object
                  required: [total, underReplicated, noQuorum]
                  properties:
                    total:
                      description: Total number of regions.
                      type: integer
                      format: int32
                    underReplicated:
                      description: Number of regions with fewer healthy peers than desired. A region that is being moved has enough.
                      type: integer
                      format: int32
                    noQuorum:
                      description: Number of regions that cannot accept writes.
                      type: integer
                      format: int32
                rebalancing:
                  description: Progress of the moves of regions between stores. Unset unless PD is moving regions.
                  type: string
                plan:
                  description: Upcoming actions, each with its reason, why it is safe and how to undo it.
                  type: array
                  items:
                    description: PlannedAction is a step the operator takes, or would take in Plan mode.
                    type: object
                    required: [action, reason, proof, undo]
                    properties:
                      action:
                        description: The action and its target.
                        type: string
                      reason:
                        description: Why the action is needed.
                        type: string
                      proof:
                        description: The counts that show the action is safe.
                        type: string
                      undo:
                        description: How to undo the action.
                        type: string
                blocked:
                  description: Issues that block the next actions.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    description: BlockedStatus describes something the operator cannot currently do.
                    type: object
                    required: [object, reason]
                    properties:
                      object:
                        description: The affected object, for example demo-store-2.
                        type: string
                      reason:
                        description: Why it is blocked, with the relevant counts and how to resolve it.
                        type: string
                      since:
                        description: When it became blocked (RFC 3339).
                        type: string
                        format: date-time
                      nextTryAt:
                        description: Latest time of the next retry (RFC 3339).
                        type: string
                        format: date-time
                endpoints:
                  description: EndpointsStatus tells clients how to reach the cluster.
                  type: object
                  properties:
                    pd:
                      description: PD address, as HOST:PORT.
                      type: string
                    stores:
                      description: Address that resolves to all stores, as HOST:PORT.
                      type: string
                    etcd:
                      description: URL at which keyspaces are served. Unset unless etcd.enabled is true.
                      type: string
                    clientSecret:
                      description: Secret for applications to mount. Contains ca.crt, tls.crt, tls.key and the addresses.
                      type: string
                teams:
                  description: TeamsStatus says which spec.teams is in force. Unset without teams.
                  type: object
                  properties:
                    appliedGeneration:
                      description: The metadata.generation at which the settings in force were applied.
                      type: integer
                      format: int64
                    edit:
                      description: TeamsEdit describes an edit of spec.teams that takes access away, and is not in force.
                      type: object
                      required: [namespaces, confirmation, held]
                      properties:
                        namespaces:
                          description: The namespaces that it takes access from.
                          type: array
                          x-kubernetes-list-type: atomic
                          items:
                            type: string
                        confirmation:
                          description: The value of the annotation rheakv.io/confirm-teams that applies this edit, and no other.
                          type: string
                        held:
                          description: If true, only the confirmation applies the edit. If false, it waits only because the mode is Plan.
                          type: boolean
                appliedSpec:
                  description: The spec in force for users, RheaData and keyspaces, as JSON. It differs from spec while an edit of spec.teams is held, and in the Plan and Paused modes.
                  type: string
                gateway:
                  description: GatewayStatus describes the HTTP API. Unset without spec.gateway.
                  type: object
                  properties:
                    url:
                      description: URL of the HTTP API inside Kubernetes.
                      type: string
                    audience:
                      description: Audience that a ServiceAccount's token must have.
                      type: string
                    readyReplicas:
                      description: Number of gateway pods that are ready.
                      type: integer
                      format: int32
                    replicas:
                      description: Number of gateway pods that the Deployment asks for. A rollout's canary is not among them.
                      type: integer
                      format: int32
                backup:
                  description: ClusterBackupStatus shows what can be restored. It is refreshed about once a minute.
                  type: object
                  properties:
                    destination:
                      description: The location that these times describe.
                      type: string
                    earliestRestorableTime:
                      description: Start of the restorable window.
                      type: string
                      format: date-time
                    latestRestorableTime:
                      description: End of the restorable window.
                      type: string
                      format: date-time
                    lastBaseTime:
                      description: Time of the newest base backup.
                      type: string
                      format: date-time
                    lastVerifiedTime:
                      description: When a backup was last read back and verified.
                      type: string
                      format: date-time
                rollout:
                  description: RolloutStatus is the progress of a change that restarts members.
                  type: object
                  required: [phase]
                  properties:
                    phase:
                      description: Undoable means that every member has the change, and a failure would still undo it.
                      type: string
                      enum: [Complete, Held, Updating, Soaking, Undoable, Undoing, Undone]
                    updatedStores:
                      description: How many of the stores have served with the change, such as 1/3. After a failure, how many still have it.
                      type: string
                    updatedPd:
                      description: The same for PD members. Until a failure, those that the change does not concern count as updated.
                      type: string
                    updatedGateways:
                      description: The same for gateways. Unset without any.
                      type: string
                    currentMember:
                      description: The member that is being restarted or replaced, or a Deployment of gateways.
                      type: string
                    nextMember:
                      description: The member that follows, unless another one needs the change more urgently by then.
                      type: string
                    reason:
                      description: Why the rollout is Held. One of MaxUpdated, Window, Rejected (by a dry run), Blocked (a restart would not be safe), Plan, Paused and Suspended.
                      type: string
                    message:
                      description: What the rollout does or waits for, and why it failed.
                      type: string
                    progressDeadlineAt:
                      description: When the change is undone, unless the member that has got it serves by then.
                      type: string
                      format: date-time
                    soakEndsAt:
                      description: When the soak ends.
                      type: string
                      format: date-time
                    nextWindowAt:
                      description: When the maintenance window opens for which the rollout waits.
                      type: string
                      format: date-time
                    undoWindowEndsAt:
                      description: When the change becomes final.
                      type: string
                      format: date-time
                standby:
                  description: StandbyStatus is the role of a cluster that is or has a standby. The Primary condition explains it.
                  type: object
                  properties:
                    role:
                      description: Only a Primary serves clients, and a standby in a Drill. Fenced is a former primary after a failover. Unset until a new standby has joined.
                      type: string
                      enum: [Primary, Demoting, Standby, Promoting, Fenced, Drill]
                    epoch:
                      description: Rises with each switchover and failover.
                      type: integer
                      format: int64
                    primaryClusterId:
                      description: ID of the primary in this epoch.
                      type: integer
                      format: int64
                    appliedPoint:
                      description: ID of the last restore point that a standby has applied completely.
                      type: string
                    appliedTime:
                      description: When the primary took that point.
                      type: string
                      format: date-time
                    lagSeconds:
                      description: Age of that point, refreshed about twice a minute. Unset while the cluster is suspended.
                      type: integer
                      format: int64
                    promotedFromPoint:
                      description: ID of the restore point at which this cluster became the primary.
                      type: string
                    divergedPoint:
                      description: ID of the restore point with this former primary's last writes, which the failover left out.
                      type: string
                certificates:
                  description: CertificatesStatus is the observed state of the certificates. Unset if TLS is disabled.
                  type: object
                  properties:
                    caExpiresAt:
                      description: When the current signing CA expires (RFC 3339).
                      type: string
                      format: date-time
                    nextExpiryAt:
                      description: Earliest expiry of any certificate in use (RFC 3339).
                      type: string
                      format: date-time
                    rotation:
                      description: What the CA rotation is waiting for. Only set during a rotation.
                      type: string
                spread:
                  description: SpreadStatus is the latest attempt to move a store out of a shared node or zone. It is removed when the attempt succeeds.
                  type: object
                  required: [ordinal, attempts, startedAt]
                  properties:
                    ordinal:
                      description: Ordinal of the store that was added.
                      type: integer
                      format: int32
                    attempts:
                      description: Number of consecutive attempts. The wait between them grows from 15 minutes to a day.
                      type: integer
                      format: int32
                    startedAt:
                      description: When the attempt began (RFC 3339).
                      type: string
                      format: date-time
                pdSpread:
                  description: PdSpreadStatus is the latest attempt to move a PD member out of a shared node or zone. It is removed when the attempt succeeds.
                  type: object
                  required: [ordinal, attempts, startedAt]
                  properties:
                    ordinal:
                      description: Ordinal of the PD member that was added.
                      type: integer
                      format: int32
                    attempts:
                      description: Number of consecutive attempts. The wait between them grows from 15 minutes to a day.
                      type: integer
                      format: int32
                    startedAt:
                      description: When the attempt began (RFC 3339).
                      type: string
                      format: date-time
                autoscale:
                  description: AutoscaleStatus is the state of the autoscaler. Only set with stores.autoscale.
                  type: object
                  properties:
                    wantedStores:
                      description: Desired number of stores.
                      type: integer
                      format: int32
                    regionsPerStore:
                      description: Average number of regions with a peer on each store.
                      type: number
                    highSince:
                      description: When queueing delay or memory began to exceed its target (RFC 3339).
                      type: string
                      format: date-time
                    lowSince:
                      description: When the current surplus of stores began (RFC 3339).
                      type: string
                      format: date-time
                    lastScaleAt:
                      description: When the number of stores last changed (RFC 3339).
                      type: string
                      format: date-time
                    message:
                      description: Why the autoscaler chose this number, or what it is waiting for.
                      type: string
