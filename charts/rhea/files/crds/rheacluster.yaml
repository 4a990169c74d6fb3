# RheaCluster: what a user asks for and what the operator tells. The only source of the operator's types and of the checks that
# `npm start` makes before it touches anything: after a change run `node operator/generate-api.mjs`.
# Defaults are applied when a spec is read and never written back, so no field has a `default` here; each description ends in it.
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
          jsonPath: .spec.stores.replicas
        - name: Stores
          type: integer
          description: Stores that serve.
          jsonPath: .status.replicas
        - name: Regions
          type: integer
          jsonPath: .status.regions.total
        - name: Under-Replicated
          type: integer
          jsonPath: .status.regions.underReplicated
        - name: PD
          type: integer
          description: Members of the placement driver that run.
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
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: RheaCluster is one Rhea cluster, its placement driver and its stores.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: self.metadata.name.size() <= 40
              message: "metadata.name must have at most 40 characters: stores and volumes are named after it"
            - rule: "self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
              message: "metadata.name must be lower-case letters, digits and dashes and begin with a letter: Services and host names are named after it"
          properties:
            apiVersion:
              description: Version of this schema. No default.
              type: string
            kind:
              description: Always RheaCluster. No default.
              type: string
            metadata:
              type: object
            spec:
              description: RheaClusterSpec is what the user wants. Only stores is required.
              type: object
              required: [stores]
              x-kubernetes-validations:
                - rule: "self.stores.replicas >= (has(self.regions) && has(self.regions.replicas) ? self.regions.replicas : 3)"
                  message: "stores.replicas must be at least regions.replicas (default 3): every region has that many peers, each on a store of its own"
                  fieldPath: .stores.replicas
                - rule: "!has(self.stores.autoscale) || !has(self.stores.autoscale.minReplicas) || self.stores.autoscale.minReplicas >= (has(self.regions) && has(self.regions.replicas) ? self.regions.replicas : 3)"
                  message: "stores.autoscale.minReplicas must be at least regions.replicas (default 3): every region has that many peers, each on a store of its own"
                  fieldPath: .stores.autoscale.minReplicas
                - rule: "!has(self.stores.autoscale) || self.stores.autoscale.maxReplicas >= (has(self.stores.autoscale.minReplicas) ? self.stores.autoscale.minReplicas : (has(self.regions) && has(self.regions.replicas) ? self.regions.replicas : 3))"
                  message: "stores.autoscale.maxReplicas must be at least stores.autoscale.minReplicas (default regions.replicas)"
                  fieldPath: .stores.autoscale.maxReplicas
                - rule: "!(has(self.version) && has(self.image))"
                  message: "version and image exclude each other: image is a full reference with a tag or digest of its own"
                  fieldPath: .image
                - rule: "!has(self.pause) || (has(self.mode) && self.mode == 'Paused')"
                  message: "pause says until when and why for mode: Paused: set the mode, or remove pause"
                  fieldPath: .pause
                - rule: "!has(self.users) || self.users.size() == 0 || !has(self.tls) || !has(self.tls.enabled) || self.tls.enabled"
                  message: "users need TLS: a user is known by its certificate"
                  fieldPath: .users
                - rule: "(has(self.tls) && has(self.tls.enabled) ? self.tls.enabled : true) == (has(oldSelf.tls) && has(oldSelf.tls.enabled) ? oldSelf.tls.enabled : true)"
                  message: "tls.enabled is immutable: processes with and without TLS cannot talk to each other; create another cluster and copy the data"
                  fieldPath: .tls.enabled
                - rule: "quantity(has(self.pd) && has(self.pd.storage) && has(self.pd.storage.size) ? self.pd.storage.size : '1Gi').compareTo(quantity(has(oldSelf.pd) && has(oldSelf.pd.storage) && has(oldSelf.pd.storage.size) ? oldSelf.pd.storage.size : '1Gi')) >= 0"
                  message: "pd.storage.size only grows (default 1Gi): a volume cannot shrink"
                  fieldPath: .pd.storage.size
                - rule: "(has(self.pd) && has(self.pd.storage) && has(self.pd.storage.className) ? self.pd.storage.className : '') == (has(oldSelf.pd) && has(oldSelf.pd.storage) && has(oldSelf.pd.storage.className) ? oldSelf.pd.storage.className : '')"
                  message: "pd.storage.className is immutable: a volume stays in its StorageClass"
                  fieldPath: .pd.storage.className
              properties:
                version:
                  description: Tag of the operator's own image that the cluster runs. Not together with image. Default, a pod keeps its image and a new pod takes the operator's.
                  type: string
                  maxLength: 128
                  pattern: "^[A-Za-z0-9_][A-Za-z0-9._-]*$"
                image:
                  description: Full reference of the image that the cluster runs, with a tag or digest. Not together with version. Default as version says.
                  type: string
                  maxLength: 512
                  pattern: "^[A-Za-z0-9][A-Za-z0-9._/:@+-]*$"
                imagePullPolicy:
                  description: When a node pulls the image. Default IfNotPresent.
                  type: string
                  enum: [Always, IfNotPresent, Never]
                imagePullSecrets:
                  description: Secrets with the credentials of registries. Default none.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  maxItems: 10
                  items:
                    description: SecretName names a Secret of the cluster's namespace.
                    type: object
                    required: [name]
                    properties:
                      name:
                        description: Name of the Secret. No default.
                        type: string
                        minLength: 1
                        maxLength: 253
                pd:
                  description: PdSpec describes the placement driver.
                  type: object
                  properties:
                    replicas:
                      description: Members of the placement driver; it works while more than half of them run. Members are added and removed one at a time. Default 3 members.
                      type: integer
                      format: int32
                      enum: [1, 3, 5]
                    storage:
                      description: PdStorageSpec is the volume of each member.
                      type: object
                      properties:
                        size:
                          description: Size of the volume. It only grows. Default 1Gi, a quantity such as 1Gi in bytes.
                          type: string
                          pattern: "^[1-9][0-9]*(Ki|Mi|Gi|Ti|k|M|G|T)?$"
                          maxLength: 20
                        className:
                          description: StorageClass of the volume. Cannot be changed. Default the StorageClass that Kubernetes marks as default.
                          type: string
                          minLength: 1
                          maxLength: 253
                    resources:
                      description: ResourcesSpec is what a pod asks for and what it may use. Default requests of cpu 100m and memory 128Mi, no limits.
                      type: object
                      x-kubernetes-validations:
                        - rule: "!has(self.requests) || !has(self.limits) || !has(self.requests.cpu) || !has(self.limits.cpu) || quantity(string(self.requests.cpu)).compareTo(quantity(string(self.limits.cpu))) <= 0"
                          message: "resources.requests.cpu must not be above resources.limits.cpu"
                          fieldPath: .requests.cpu
                        - rule: "!has(self.requests) || !has(self.limits) || !has(self.requests.memory) || !has(self.limits.memory) || quantity(string(self.requests.memory)).compareTo(quantity(string(self.limits.memory))) <= 0"
                          message: "resources.requests.memory must not be above resources.limits.memory"
                          fieldPath: .requests.memory
                      properties:
                        requests:
                          description: ResourceRequests is what the scheduler sets aside. One that is absent is the limit, and without a limit the default.
                          type: object
                          properties:
                            cpu:
                              description: Processor time. Default as above, a quantity such as 500m or 2 in cores.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory. Default as above, a quantity such as 512Mi in bytes.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Space for logs and temporary files. Default none, a quantity such as 1Gi in bytes.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                        limits:
                          description: ResourceLimits is what a pod may use. A pod above its memory limit is killed.
                          type: object
                          properties:
                            cpu:
                              description: Processor time. Default no limit, a quantity such as 500m or 2 in cores.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory. Default no limit, a quantity such as 512Mi in bytes.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Space for logs and temporary files. Default no limit, a quantity such as 1Gi in bytes.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                    topologyKeys:
                      description: Labels of nodes over whose values members are spread, the most important first. A wish and not a condition, so all of them fit on one node. Default [topology.kubernetes.io/zone, kubernetes.io/hostname].
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 5
                      items:
                        description: Key of a label of nodes. No default.
                        type: string
                        maxLength: 317
                        pattern: "^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$"
                    nodeSelector:
                      description: Labels that a node must carry to run members. Default none.
                      type: object
                      x-kubernetes-map-type: atomic
                      maxProperties: 20
                      additionalProperties:
                        type: string
                        maxLength: 63
                    tolerations:
                      description: Taints of nodes that members put up with. Default none beside what Kubernetes adds.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 20
                      items:
                        description: Toleration matches taints by key, value and effect, as in a pod.
                        type: object
                        properties:
                          key:
                            description: Key of the taint. Default every key, with operator Exists.
                            type: string
                            maxLength: 317
                          operator:
                            description: Exists matches every value, Equal the given one. Default Equal.
                            type: string
                            enum: [Exists, Equal]
                          value:
                            description: Value of the taint. Default empty.
                            type: string
                            maxLength: 63
                          effect:
                            description: Effect of the taint. Default every effect.
                            type: string
                            enum: [NoSchedule, PreferNoSchedule, NoExecute]
                          tolerationSeconds:
                            description: How long a NoExecute taint is put up with. Default for ever, in seconds.
                            type: integer
                            format: int64
                            minimum: 0
                stores:
                  description: StoresSpec describes the store processes.
                  type: object
                  required: [replicas]
                  x-kubernetes-validations:
                    - rule: "(has(self.engine) ? self.engine : 'leveldb') == (has(oldSelf.engine) ? oldSelf.engine : 'leveldb')"
                      message: "stores.engine is immutable: create another cluster and copy the data"
                      fieldPath: .engine
                    - rule: "!has(self.autoscale) || !has(oldSelf.autoscale) || self.replicas == oldSelf.replicas"
                      message: "stores.replicas is only the start while stores.autoscale decides the number of stores: change autoscale.minReplicas or autoscale.maxReplicas, or remove autoscale first"
                      fieldPath: .replicas
                    - rule: "quantity(has(self.storage) && has(self.storage.size) ? self.storage.size : '10Gi').compareTo(quantity(has(oldSelf.storage) && has(oldSelf.storage.size) ? oldSelf.storage.size : '10Gi')) >= 0"
                      message: "stores.storage.size only grows (default 10Gi): a volume cannot shrink"
                      fieldPath: .storage.size
                    - rule: "(has(self.storage) && has(self.storage.className) ? self.storage.className : '') == (has(oldSelf.storage) && has(oldSelf.storage.className) ? oldSelf.storage.className : '')"
                      message: "stores.storage.className is immutable: a volume stays in its StorageClass"
                      fieldPath: .storage.className
                    - rule: "has(self.logStorage) == has(oldSelf.logStorage)"
                      message: "stores.logStorage can neither be added nor removed: a store finds its log where it began; create another cluster and copy the data"
                      fieldPath: .logStorage
                    - rule: "quantity(has(self.logStorage) && has(self.logStorage.size) ? self.logStorage.size : '10Gi').compareTo(quantity(has(oldSelf.logStorage) && has(oldSelf.logStorage.size) ? oldSelf.logStorage.size : '10Gi')) >= 0"
                      message: "stores.logStorage.size only grows (default 10Gi): a volume cannot shrink"
                      fieldPath: .logStorage.size
                    - rule: "(has(self.logStorage) && has(self.logStorage.className) ? self.logStorage.className : '') == (has(oldSelf.logStorage) && has(oldSelf.logStorage.className) ? oldSelf.logStorage.className : '')"
                      message: "stores.logStorage.className is immutable: a volume stays in its StorageClass"
                      fieldPath: .logStorage.className
                  properties:
                    replicas:
                      description: Stores to run. A higher number adds stores, a lower one drains and removes some. With autoscale only the number to begin with. No default, in stores.
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 99
                    engine:
                      description: Where applied data lives. leveldb keeps it on disk; memory keeps it in memory with a file per region. Cannot be changed. Default leveldb.
                      type: string
                      enum: [leveldb, memory]
                    storage:
                      description: StorageSpec is the volume of each store, for its data and, without logStorage, its log. A store above nine tenths of it shows in the Blocked condition.
                      type: object
                      properties:
                        size:
                          description: Size of the volume. Under npm start the space that a store may fill, not watched if absent. It only grows. Default 10Gi, a quantity such as 10Gi in bytes.
                          type: string
                          pattern: "^[1-9][0-9]*(Ki|Mi|Gi|Ti|k|M|G|T)?$"
                          maxLength: 20
                        className:
                          description: StorageClass of the volume. Cannot be changed. Default the StorageClass that Kubernetes marks as default.
                          type: string
                          minLength: 1
                          maxLength: 253
                    logStorage:
                      description: LogStorageSpec is a volume of its own for the log of each store. It can neither be added nor removed later. Default none, the log is on the volume of the data.
                      type: object
                      properties:
                        size:
                          description: Size of the volume. It only grows. Default 10Gi, a quantity such as 10Gi in bytes.
                          type: string
                          pattern: "^[1-9][0-9]*(Ki|Mi|Gi|Ti|k|M|G|T)?$"
                          maxLength: 20
                        className:
                          description: StorageClass of the volume. Cannot be changed. Default the StorageClass that Kubernetes marks as default.
                          type: string
                          minLength: 1
                          maxLength: 253
                    resources:
                      description: ResourcesSpec is what a pod asks for and what it may use. Default requests of cpu 100m and memory 256Mi, no limits.
                      type: object
                      x-kubernetes-validations:
                        - rule: "!has(self.requests) || !has(self.limits) || !has(self.requests.cpu) || !has(self.limits.cpu) || quantity(string(self.requests.cpu)).compareTo(quantity(string(self.limits.cpu))) <= 0"
                          message: "resources.requests.cpu must not be above resources.limits.cpu"
                          fieldPath: .requests.cpu
                        - rule: "!has(self.requests) || !has(self.limits) || !has(self.requests.memory) || !has(self.limits.memory) || quantity(string(self.requests.memory)).compareTo(quantity(string(self.limits.memory))) <= 0"
                          message: "resources.requests.memory must not be above resources.limits.memory"
                          fieldPath: .requests.memory
                      properties:
                        requests:
                          description: ResourceRequests is what the scheduler sets aside. One that is absent is the limit, and without a limit the default.
                          type: object
                          properties:
                            cpu:
                              description: Processor time. Default as above, a quantity such as 500m or 2 in cores.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory. Default as above, a quantity such as 512Mi in bytes.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Space for logs and temporary files. Default none, a quantity such as 1Gi in bytes.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                        limits:
                          description: ResourceLimits is what a pod may use. A pod above its memory limit is killed.
                          type: object
                          properties:
                            cpu:
                              description: Processor time. Default no limit, a quantity such as 500m or 2 in cores.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            memory:
                              description: Memory. Default no limit, a quantity such as 512Mi in bytes.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                            ephemeral-storage:
                              description: Space for logs and temporary files. Default no limit, a quantity such as 1Gi in bytes.
                              x-kubernetes-int-or-string: true
                              anyOf: [{ type: integer }, { type: string }]
                              pattern: "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"
                              maxLength: 20
                    topologyKeys:
                      description: Labels of nodes over whose values stores are spread, the most important first. A wish and not a condition, so all of them fit on one node. Default [topology.kubernetes.io/zone, kubernetes.io/hostname].
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 5
                      items:
                        description: Key of a label of nodes. No default.
                        type: string
                        maxLength: 317
                        pattern: "^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$"
                    nodeSelector:
                      description: Labels that a node must carry to run stores. Default none.
                      type: object
                      x-kubernetes-map-type: atomic
                      maxProperties: 20
                      additionalProperties:
                        type: string
                        maxLength: 63
                    tolerations:
                      description: Taints of nodes that stores put up with. Default none beside what Kubernetes adds.
                      type: array
                      x-kubernetes-list-type: atomic
                      maxItems: 20
                      items:
                        description: Toleration matches taints by key, value and effect, as in a pod.
                        type: object
                        properties:
                          key:
                            description: Key of the taint. Default every key, with operator Exists.
                            type: string
                            maxLength: 317
                          operator:
                            description: Exists matches every value, Equal the given one. Default Equal.
                            type: string
                            enum: [Exists, Equal]
                          value:
                            description: Value of the taint. Default empty.
                            type: string
                            maxLength: 63
                          effect:
                            description: Effect of the taint. Default every effect.
                            type: string
                            enum: [NoSchedule, PreferNoSchedule, NoExecute]
                          tolerationSeconds:
                            description: How long a NoExecute taint is put up with. Default for ever, in seconds.
                            type: integer
                            format: int64
                            minimum: 0
                    maxParallelScaleOut:
                      description: Stores that are added at the same time. Default 1 store.
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 20
                    autoscale:
                      description: AutoscaleSpec lets the operator choose the number of stores by the number of regions. It stands aside while something is unhealthy. Default none, the number is stores.replicas.
                      type: object
                      required: [maxReplicas]
                      properties:
                        minReplicas:
                          description: Fewest stores. Default regions.replicas, in stores.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 99
                        maxReplicas:
                          description: Most stores. No default, in stores.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 99
                        targetRegionsPerStore:
                          description: Regions with a peer on a store, on average, that are aimed at. Default 200 regions.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 100000
                        scaleInDelaySeconds:
                          description: Stores are removed when there has been one too many for this long without a break. Default 1800 seconds.
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 604800
                        cooldownSeconds:
                          description: Least time from one change of the number to the next. Default 120 seconds.
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 86400
                        maxStep:
                          description: Most stores that one change adds or removes. Default 1 store.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 20
                        mode:
                          description: Auto acts; Plan only publishes in status.autoscale what it would do. Default Auto.
                          type: string
                          enum: [Auto, Plan]
                regions:
                  description: RegionsSpec describes how the key range is cut and copied.
                  type: object
                  properties:
                    replicas:
                      description: Peers of each region; it survives the loss of (replicas - 1) / 2 stores. Default 3 peers.
                      type: integer
                      format: int32
                      enum: [1, 3, 5, 7]
                    maxBytes:
                      description: A region larger than this is split near the middle. Default 100663296 bytes (96 MiB).
                      type: integer
                      format: int64
                      minimum: 65536
                      maximum: 17179869184
                    maxKeys:
                      description: A region with more keys than this is split near the middle. Default 960000 keys.
                      type: integer
                      format: int64
                      minimum: 100
                      maximum: 1000000000
                failover:
                  description: FailoverSpec says when a store counts as lost and is replaced.
                  type: object
                  properties:
                    deadAfterSeconds:
                      description: A store that cannot run and that the placement driver has not heard of for this long is replaced. A store whose disk is lost is replaced at once. Default 300 seconds.
                      type: integer
                      format: int32
                      minimum: 5
                      maximum: 86400
                    maxReplacements:
                      description: Dead stores that may be under replacement at the same time; 0 turns replacement off. Default 3 stores.
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 99
                config:
                  description: ConfigSpec tunes the processes. A change of raft restarts them one by one, of logLevel and schedule acts at once.
                  type: object
                  properties:
                    logLevel:
                      description: What the processes log. Default info.
                      type: string
                      enum: [error, warn, info, debug]
                    raft:
                      description: RaftSpec is the timing of the consensus groups.
                      type: object
                      x-kubernetes-validations:
                        - rule: "(has(self.electionTicks) ? self.electionTicks : 8) >= 3 * (has(self.heartbeatTicks) ? self.heartbeatTicks : 2)"
                          message: "config.raft.electionTicks (default 8) must be at least three times config.raft.heartbeatTicks (default 2): one lost heartbeat must not start an election"
                          fieldPath: .electionTicks
                      properties:
                        tickMs:
                          description: Length of a tick. Default 75 milliseconds.
                          type: integer
                          format: int32
                          minimum: 10
                          maximum: 5000
                        electionTicks:
                          description: A follower that hears nothing from its leader for this long, or a few ticks longer at random, campaigns. Default 8 ticks.
                          type: integer
                          format: int32
                          minimum: 3
                          maximum: 1000
                        heartbeatTicks:
                          description: Interval of a leader's heartbeats. Default 2 ticks.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 100
                    schedule:
                      description: ScheduleSpec limits what the placement driver does at once.
                      type: object
                      properties:
                        operationLimit:
                          description: Operations of one kind that run at the same time, in drains, balancing and replacement. Default 8 operations.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 64
                mode:
                  description: Reconcile acts; Plan publishes in status.plan what it would do and does nothing; Paused looks on. Default Reconcile.
                  type: string
                  enum: [Reconcile, Plan, Paused]
                suspend:
                  description: Stops all processes and keeps their data until it is false again. Default false.
                  type: boolean
                pause:
                  description: PauseSpec says until when and why mode Paused holds. Only with mode Paused. Default none, the mode holds until it is changed.
                  type: object
                  properties:
                    until:
                      description: From then on the operator works as in mode Reconcile. Default never, RFC 3339.
                      type: string
                      format: date-time
                      maxLength: 40
                    reason:
                      description: Shown in the status. Default empty.
                      type: string
                      maxLength: 256
                deletionPolicy:
                  description: What becomes of the volumes when the RheaCluster is deleted. Retain leaves them for a cluster of the same name, which takes them over; Delete deletes them with it. Default Retain.
                  type: string
                  enum: [Retain, Delete]
                tls:
                  description: TlsSpec describes the certificates of all parts and of clients.
                  type: object
                  x-kubernetes-validations:
                    - rule: "!has(self.issuerSecret) || !has(self.enabled) || self.enabled"
                      message: "tls.issuerSecret has no meaning without TLS: remove it or tls.enabled: false"
                      fieldPath: .issuerSecret
                  properties:
                    enabled:
                      description: Whether everything but the status ports is encrypted and needs a certificate. Cannot be changed. Default true.
                      type: boolean
                    issuerSecret:
                      description: Secret of the cluster's namespace with the CA that signs, as tls.crt and tls.key, from cert-manager for example. Default a CA that the operator makes.
                      type: string
                      minLength: 1
                      maxLength: 253
                    leafValidDays:
                      description: Life of the certificates of pods and clients; they are renewed after two thirds of it, without a restart. Default 90 days.
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 825
                users:
                  description: Applications that may reach only some of the keys. Each gets the Secret NAME-user-USER. Changes act within seconds, without a restart. Default none.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  maxItems: 200
                  items:
                    description: UserSpec is one user and the keys that it may reach.
                    type: object
                    required: [name, grants]
                    properties:
                      name:
                        description: Name of the user. No default.
                        type: string
                        pattern: "^[a-z]([-a-z0-9]*[a-z0-9])?$"
                        minLength: 1
                        maxLength: 40
                      grants:
                        description: What the user may read and write. No default.
                        type: array
                        x-kubernetes-list-type: atomic
                        maxItems: 16
                        items:
                          description: GrantSpec opens the keys that begin with a prefix.
                          type: object
                          required: [prefix, access]
                          properties:
                            prefix:
                              description: What the keys begin with, such as team-a/. An empty prefix means all keys. No default.
                              type: string
                              maxLength: 256
                            access:
                              description: Either read, or write, which includes read. No default.
                              type: string
                              enum: [read, write]
                networkPolicy:
                  description: NetworkPolicySpec says who may reach the pods.
                  type: object
                  properties:
                    enabled:
                      description: Whether there is a NetworkPolicy for the pods of the cluster. Default true.
                      type: boolean
                    clientNamespaceSelector:
                      description: NamespaceSelector chooses the namespaces whose pods may be clients. Default every namespace; a client needs a certificate in any case.
                      type: object
                      properties:
                        matchLabels:
                          description: Labels that a namespace must carry. Default none, so that every namespace matches.
                          type: object
                          x-kubernetes-map-type: atomic
                          maxProperties: 20
                          additionalProperties:
                            type: string
                            maxLength: 63
            status:
              description: RheaClusterStatus is what the operator saw last. Never written by users.
              type: object
              default: { observedGeneration: -1 }
              properties:
                observedGeneration:
                  description: metadata.generation of the spec that the rest of the status speaks of. Default -1, no unit.
                  type: integer
                  format: int64
                conditions:
                  description: Ready, Reconciling and Stalled as kstatus has them; Available, QuorumHealthy and Blocked. No default.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    description: Condition is one observation with the time since when it holds.
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type:
                        description: What is observed. No default.
                        type: string
                      status:
                        description: Whether it holds. No default.
                        type: string
                        enum: ["True", "False", "Unknown"]
                      reason:
                        description: Why, in one CamelCase word. No default.
                        type: string
                      message:
                        description: Why, with names and numbers. No default.
                        type: string
                      lastTransitionTime:
                        description: When status last changed. No default, RFC 3339.
                        type: string
                        format: date-time
                      observedGeneration:
                        description: metadata.generation that this speaks of. Default absent, no unit.
                        type: integer
                        format: int64
                replicas:
                  description: Stores that serve and are not leaving. No default, in stores.
                  type: integer
                  format: int32
                selector:
                  description: Label selector of the stores' pods, for the scale subresource. No default.
                  type: string
                clusterId:
                  description: Id that all processes of the cluster carry, drawn when it is made and kept with its volumes. No default, no unit.
                  type: integer
                  format: int64
                image:
                  description: Image that pods are given. Default empty until it is known.
                  type: string
                pd:
                  description: PdStatus is the state of the placement driver.
                  type: object
                  required: [ready]
                  properties:
                    ready:
                      description: Whether it answers. No default.
                      type: boolean
                    members:
                      description: Members that run. No default, in members.
                      type: integer
                      format: int32
                    leader:
                      description: Name of the member that leads. Default absent while none does.
                      type: string
                    message:
                      description: Why it does not answer. Default empty.
                      type: string
                    list:
                      description: One entry per member. No default.
                      type: array
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys: [name]
                      items:
                        description: PdMemberStatus is the state of one member.
                        type: object
                        required: [name, state, ready]
                        properties:
                          name:
                            description: Name of the member, never used again for another. No default.
                            type: string
                          id:
                            description: Member id. Default absent until the member has joined, no unit.
                            type: integer
                            format: int64
                          state:
                            description: Pending (has not begun to run), Starting, Up, Silent (runs, but the others do not hear it), Down, Dead, or Removed. No default.
                            type: string
                            enum: [Pending, Starting, Up, Silent, Down, Dead, Removed]
                          ready:
                            description: Whether it serves. No default.
                            type: boolean
                          node:
                            description: Node that it runs on. Default absent.
                            type: string
                          message:
                            description: Why it is in this state. Default empty.
                            type: string
                stores:
                  description: One entry per store. No default.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items:
                    description: StoreStatus is the state of one store.
                    type: object
                    required: [name, state, ready]
                    properties:
                      name:
                        description: Name of the store, never used again for another. No default.
                        type: string
                      id:
                        description: Store id given out by the placement driver. Default absent until the store has registered, no unit.
                        type: integer
                        format: int64
                      state:
                        description: Pending (has not begun to run), Starting, Up, Silent (runs, but the placement driver does not hear it), Down, Dead, Draining or Removed. No default.
                        type: string
                        enum: [Pending, Starting, Up, Silent, Down, Dead, Draining, Removed]
                      ready:
                        description: Whether it serves. No default.
                        type: boolean
                      leaders:
                        description: Regions that it leads. No default, in regions.
                        type: integer
                        format: int32
                      regions:
                        description: Regions with a peer on it. No default, in regions.
                        type: integer
                        format: int32
                      pendingPeers:
                        description: Its peers that lag behind. No default, in peers.
                        type: integer
                        format: int32
                      drainedRatio:
                        description: Share of its regions that have left, while it drains. Default absent, 0 to 1.
                        type: number
                      node:
                        description: Node that it runs on, or that its volume is tied to. Default absent.
                        type: string
                      version:
                        description: Tag of the image that it runs. Default absent.
                        type: string
                      message:
                        description: Why it is in this state. Default empty.
                        type: string
                regions:
                  description: RegionsStatus counts the regions. Absent until the placement driver has answered.
                  type: object
                  required: [total, underReplicated, noQuorum]
                  properties:
                    total:
                      description: All regions. No default, in regions.
                      type: integer
                      format: int32
                    underReplicated:
                      description: Regions without the wanted number of healthy peers. No default, in regions.
                      type: integer
                      format: int32
                    noQuorum:
                      description: Regions that cannot write. No default, in regions.
                      type: integer
                      format: int32
                plan:
                  description: The next actions, each with reason, proof and how it is undone. No default.
                  type: array
                  items:
                    description: PlannedAction is one step that the operator takes, or would take in mode Plan.
                    type: object
                    required: [action, reason, proof, undo]
                    properties:
                      action:
                        description: What is done to what. No default.
                        type: string
                      reason:
                        description: Why. No default.
                        type: string
                      proof:
                        description: The counted facts that make it safe. No default.
                        type: string
                      undo:
                        description: How it is taken back. No default.
                        type: string
                blocked:
                  description: What holds up the next actions. Default none.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    description: BlockedStatus is one thing that the operator cannot do now.
                    type: object
                    required: [object, reason]
                    properties:
                      object:
                        description: What it is about, for example demo-store-2. No default.
                        type: string
                      reason:
                        description: Why, with counted facts and the way out. No default.
                        type: string
                      since:
                        description: Since when. Default absent, RFC 3339.
                        type: string
                        format: date-time
                      nextTryAt:
                        description: When it is tried again at the latest. Default absent, RFC 3339.
                        type: string
                        format: date-time
                endpoints:
                  description: EndpointsStatus is where clients find the cluster.
                  type: object
                  properties:
                    pd:
                      description: Address of the placement driver, HOST:PORT. No default.
                      type: string
                    stores:
                      description: Address under which every store is found, HOST:PORT. No default.
                      type: string
                    clientSecret:
                      description: Secret with ca.crt, tls.crt, tls.key and the addresses, for an application to mount. No default.
                      type: string
                certificates:
                  description: CertificatesStatus is the state of the certificates. Absent without TLS.
                  type: object
                  properties:
                    caExpiresAt:
                      description: End of the CA that signs now. No default, RFC 3339.
                      type: string
                      format: date-time
                    nextExpiryAt:
                      description: The earliest end of a certificate that is in use. No default, RFC 3339.
                      type: string
                      format: date-time
                    rotation:
                      description: What a change of the CA waits for. Default absent while none goes on.
                      type: string
                autoscale:
                  description: AutoscaleStatus is what the autoscaler thinks. Absent without stores.autoscale.
                  type: object
                  properties:
                    wantedStores:
                      description: Number of stores that it wants now. No default, in stores.
                      type: integer
                      format: int32
                    regionsPerStore:
                      description: Regions with a peer on a store, on average. No default, in regions.
                      type: number
                    lowSince:
                      description: Since when there have been too many stores. Default absent, RFC 3339.
                      type: string
                      format: date-time
                    lastScaleAt:
                      description: When the number was changed last. Default absent, RFC 3339.
                      type: string
                      format: date-time
                    message:
                      description: Why it wants that, or what it waits for. Default empty.
                      type: string
