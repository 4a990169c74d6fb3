# RheaData: keys and values that are declared in git. After editing this file, run `npm run generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rheadata.rheakv.io
spec:
  group: rheakv.io
  scope: Namespaced
  names:
    kind: RheaData
    listKind: RheaDataList
    plural: rheadata
    singular: rheadata
    shortNames: [rhd]
    categories: [rhea]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - { name: Cluster, type: string, jsonPath: .spec.clusterName }
        - { name: Keyspace, type: string, priority: 1, jsonPath: .spec.keyspaceName }
        - { name: Prefix, type: string, jsonPath: .spec.prefix }
        - { name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status' }
        - { name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason' }
        - { name: Keys, type: integer, jsonPath: .status.keys }
        - { name: Last drift, type: date, jsonPath: .status.lastDrift.time }
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          description: RheaData declares keys under a prefix, in a cluster's native store or in a keyspace. Each change is applied in one transaction.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: API version of this schema.
              type: string
            kind:
              description: Always RheaData.
              type: string
            metadata:
              type: object
            spec:
              description: RheaDataSpec lists the keys and says where they are stored. A key that is removed from it is deleted.
              type: object
              required: [clusterName, prefix]
              x-kubernetes-validations:
                - rule: >-
                    self.clusterName == oldSelf.clusterName && self.prefix == oldSelf.prefix &&
                    (has(self.clusterNamespace) ? self.clusterNamespace : '') == (has(oldSelf.clusterNamespace) ? oldSelf.clusterNamespace : '') &&
                    (has(self.keyspaceName) ? self.keyspaceName : '') == (has(oldSelf.keyspaceName) ? oldSelf.keyspaceName : '')
                  message: "clusterName, clusterNamespace, keyspaceName and prefix are immutable: create another RheaData"
                # Client-side apply drops a field that is null. Server-side apply refuses it, and also an emptied data.
                - rule: "has(self.data) || has(self.sources) || !(has(oldSelf.data) || has(oldSelf.sources))"
                  message: "data and sources are missing or null: to delete all keys, write sources: []"
                - rule: "!has(self.keyspaceName) || !has(self.history)"
                  message: "history is not available with keyspaceName: a keyspace keeps etcd's revisions instead"
                  fieldPath: .history
                - rule: "!has(self.keyspaceName) || !has(self.values)"
                  message: "values is not available with keyspaceName: only the native store checks rules"
                  fieldPath: .values
                - rule: "!has(self.keyspaceName) || !has(self.driftPolicy) || self.driftPolicy != 'Reject'"
                  message: "driftPolicy: Reject is not available with keyspaceName: use Correct"
                  fieldPath: .driftPolicy
              properties:
                clusterName:
                  description: Name of the RheaCluster. Immutable.
                  type: string
                  maxLength: 40
                  pattern: "^[a-z]([-a-z0-9]*[a-z0-9])?$"
                clusterNamespace:
                  description: Namespace of the RheaCluster. For its native store, a cluster in another namespace must grant the prefix in dataGrants. Immutable. Defaults to this object's namespace.
                  type: string
                  maxLength: 63
                  pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                keyspaceName:
                  description: Name of a RheaKeyspace of that cluster, in this object's namespace. Immutable. If unset, the keys go to the native store.
                  type: string
                  maxLength: 63
                  pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                prefix:
                  description: Prepended to every key, such as billing/config/. Other keys under it are left alone. Immutable.
                  type: string
                  minLength: 1
                  maxLength: 256
                data:
                  description: Keys and their text values.
                  type: object
                  additionalProperties:
                    type: string
                sources:
                  description: ConfigMaps and Secrets in this object's namespace whose entries become keys. While one is missing, nothing is changed.
                  type: array
                  x-kubernetes-list-type: atomic
                  maxItems: 32
                  x-kubernetes-validations:
                    - rule: "self.all(source, has(source.configMapRef) != has(source.secretRef))"
                      message: "each source needs exactly one of configMapRef and secretRef"
                  items:
                    description: DataSource is one ConfigMap or Secret.
                    type: object
                    properties:
                      configMapRef:
                        description: SourceRef names a ConfigMap, whose data and binaryData are used.
                        type: object
                        required: [name]
                        properties: &source-ref
                          name:
                            description: Name of the object.
                            type: string
                            maxLength: 253
                            pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                      secretRef:
                        description: SourceRef names a Secret. Its values appear in no status, event, log or diff.
                        type: object
                        required: [name]
                        properties: *source-ref
                      prefix:
                        description: Inserted between spec.prefix and the name of each entry, such as db/.
                        type: string
                        maxLength: 256
                history:
                  description: DataHistory keeps the earlier versions of every key under the prefix, declared or not, with their author and time. An empty object turns it on. Versions count toward the quota, and include deleted values. Native store only.
                  type: object
                  properties:
                    versions:
                      description: Number of versions to keep for each key, including the current one. Defaults to 10.
                      type: integer
                      format: int32
                      minimum: 2
                      maximum: 100
                    maxAge:
                      description: How long a version is kept after it was replaced, such as 12h or 90d, from 1s to 3650d. Defaults to 30d.
                      type: string
                      pattern: "^([1-9][0-9]{0,8}[smhd]){1,3}$"
                values:
                  description: Rules for the values under the prefix, declared or not. A write is refused unless it passes every rule that matches its key. Native store only.
                  type: array
                  x-kubernetes-list-type: atomic
                  maxItems: 32
                  x-kubernetes-validations:
                    - rule: "self.all(rule, has(rule.schema) != has(rule.schemaFrom))"
                      message: "each rule needs exactly one of schema and schemaFrom"
                  items:
                    description: DataRule is a JSON Schema for the keys that match a pattern.
                    type: object
                    required: [keys]
                    properties:
                      keys:
                        description: Pattern for what follows the prefix, in which `*` stands for any text, also for slashes. Other special characters of globs are refused.
                        type: string
                        minLength: 1
                        maxLength: 256
                      schema:
                        description: A JSON Schema of draft 2020-12, or of the draft from 4 on that its `$schema` names. It can refer only to its own parts.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      schemaFrom:
                        description: SchemaSource takes the schema from a file in JSON or YAML. While that is missing, nothing is changed.
                        type: object
                        required: [configMapKeyRef]
                        properties:
                          configMapKeyRef:
                            description: SchemaKeyRef names an entry of a ConfigMap in this object's namespace.
                            type: object
                            required: [name, key]
                            properties:
                              name:
                                description: Name of the ConfigMap.
                                type: string
                                maxLength: 253
                                pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                              key:
                                description: Name of the entry, such as values.schema.json.
                                type: string
                                maxLength: 253
                                pattern: "^[-._a-zA-Z0-9]+$"
                      format:
                        description: How values are read. With JSON, other text is a string where the schema asks for one, and a schema of type string takes the text as it is. YAML is one document of YAML 1.2. Defaults to JSON.
                        type: string
                        enum: [JSON, YAML]
                driftPolicy:
                  description: What happens when a client changes or deletes a declared key. Correct restores it. Report leaves it until this object or a source changes. Reject refuses the write, and restores a key that changes anyway, such as by a restore; native store only. Defaults to Correct.
                  type: string
                  enum: [Correct, Report, Reject]
                adoptionPolicy:
                  description: What happens when a newly declared key already exists and no RheaData owns it. IfEqual adopts it if it has the declared value, and otherwise blocks the change. Overwrite always adopts it. Defaults to IfEqual.
                  type: string
                  enum: [IfEqual, Overwrite]
                deletionPolicy:
                  description: What happens to the keys when this object is deleted. Retain keeps them, without an owner. Delete removes them. Defaults to Retain.
                  type: string
                  enum: [Retain, Delete]
            status:
              description: RheaDataStatus is the most recently observed state of the keys. Read-only.
              type: object
              default: { observedGeneration: -1 }
              properties:
                observedGeneration:
                  description: The metadata.generation that this status reflects; -1 until the operator has seen the object.
                  type: integer
                  format: int64
                appliedGeneration:
                  description: The last metadata.generation that was written to the store.
                  type: integer
                  format: int64
                keys:
                  description: Number of keys that this object owns.
                  type: integer
                lastDrift:
                  description: DataDrift is the last difference found between the store and the applied keys.
                  type: object
                  required: [time, count, keys, corrected]
                  properties:
                    time:
                      description: When it was found (RFC 3339).
                      type: string
                      format: date-time
                    count:
                      description: Number of keys that differed.
                      type: integer
                    keys:
                      description: The first ten of them.
                      type: array
                      x-kubernetes-list-type: atomic
                      items:
                        type: string
                    corrected:
                      description: Whether the operator restored them.
                      type: boolean
                ruleViolations:
                  description: DataRuleViolations lists the existing keys that break spec.values. They do not affect Ready. Absent if there are none, and while the object is not Ready.
                  type: object
                  required: [count, keys]
                  properties:
                    count:
                      description: Number of such keys.
                      type: integer
                    keys:
                      description: The first ten of them.
                      type: array
                      x-kubernetes-list-type: atomic
                      items:
                        description: DataRuleViolation is a key and the first rule that it breaks.
                        type: object
                        required: [key, rule]
                        properties:
                          key:
                            description: The key, with the prefix.
                            type: string
                          rule:
                            description: The rule's pattern.
                            type: string
                    partial:
                      description: True until the whole prefix has been checked once. The operator checks up to 5,000 keys every 10 seconds.
                      type: boolean
                conditions:
                  description: Current conditions, Ready, Reconciling and Stalled. They follow kstatus.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    description: DataCondition describes one aspect of the object's state and when it last changed.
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
