# RheaUser: a team's access to its native keys. After editing this file, run `npm run generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rheausers.rheakv.io
spec:
  group: rheakv.io
  scope: Namespaced
  names:
    kind: RheaUser
    listKind: RheaUserList
    plural: rheausers
    singular: rheauser
    shortNames: [rhu]
    categories: [rhea]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - { name: Cluster, type: string, jsonPath: .spec.clusterName }
        - { name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status' }
        - { name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason' }
        - { name: Keys, type: integer, jsonPath: .status.keys }
        - { name: Size, type: string, jsonPath: .status.size }
        - { name: Quota, type: string, jsonPath: .status.quota }
        - { name: Secret, type: string, jsonPath: .status.secretName }
        - { name: User, type: string, priority: 1, jsonPath: .status.userName }
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          description: RheaUser gives an application, people and jobs access to the native keys under its namespace's prefix, NAMESPACE/. The Secret NAME-rhea gets its certificate and the cluster's addresses. Deleting it ends the access and keeps the keys.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: "self.metadata.name.size() <= 40 && !self.metadata.name.contains('.')"
              message: "the name of a RheaUser has at most 40 characters, and no dot"
          properties:
            apiVersion:
              description: API version of this schema.
              type: string
            kind:
              description: Always RheaUser.
              type: string
            metadata:
              type: object
            spec:
              description: RheaUserSpec asks for access within the cluster's spec.teams. What an edit asks for beyond that is refused, and what it takes away always ends.
              type: object
              required: [clusterName]
              x-kubernetes-validations:
                - rule: >-
                    self.clusterName == oldSelf.clusterName &&
                    (has(self.clusterNamespace) ? self.clusterNamespace : '') == (has(oldSelf.clusterNamespace) ? oldSelf.clusterNamespace : '')
                  message: "clusterName and clusterNamespace are immutable: create another RheaUser"
                # An update that drops a null looks like this, and CEL takes a null for a missing field.
                - rule: "has(self.grants) || !has(oldSelf.grants)"
                  message: "grants is missing or null, which would let the user write its whole namespace: list its grants"
              properties:
                clusterName:
                  description: Name of the RheaCluster. Immutable.
                  type: string
                  maxLength: 40
                  pattern: "^[a-z]([-a-z0-9]*[a-z0-9])?$"
                clusterNamespace:
                  description: Namespace of the RheaCluster. Immutable. Defaults to this object's namespace.
                  type: string
                  maxLength: 63
                  pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
                grants:
                  description: Keys the user can read or write. Each prefix starts with NAMESPACE/, or for reading with one of the cluster's teams.sharedPrefixes. If unset, the user can write NAMESPACE/.
                  type: array
                  # Kept so that the operator can refuse it. The API server would drop the null of a Helm 3 install.
                  nullable: true
                  x-kubernetes-list-type: atomic
                  minItems: 1
                  maxItems: 16
                  items:
                    description: UserGrant grants access to all keys with a given prefix.
                    type: object
                    required: [prefix, access]
                    properties:
                      prefix:
                        description: Key prefix, such as billing/invoices/.
                        type: string
                        maxLength: 256
                      access:
                        description: Either read or write. Write access includes read access.
                        type: string
                        enum: [read, write]
                quota:
                  description: Size of the keys and values that the user can write, above which its puts are refused. If unset, the cluster's teams.maxQuota, which is also the most.
                  type: string
                  pattern: "^([1-9][0-9]{0,14}|[1-9][0-9]{0,5}([.][0-9]{1,3})?(Ki|Mi|Gi|k|M|G)|[1-9][0-9]{0,2}([.][0-9]{1,3})?(Ti|T))$"
                serviceAccounts:
                  description: ServiceAccounts of this namespace whose tokens log in to the gateway as this user. The Secret's certificate works without any. A ServiceAccount can belong to only one user.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  maxItems: 8
                  items:
                    description: UserServiceAccount names a ServiceAccount.
                    type: object
                    required: [name]
                    properties:
                      name:
                        description: Name of the ServiceAccount.
                        type: string
                        maxLength: 253
                        pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
                      namespace:
                        description: If set, it must be this object's namespace.
                        type: string
                        maxLength: 63
                subjects:
                  description: People and jobs who may act as this user under their own name. Removing one ends its access within seconds. It needs the cluster's spec.gateway.
                  type: array
                  x-kubernetes-list-type: atomic
                  maxItems: 32
                  items:
                    description: UserSubject is a user or group of Kubernetes, with kind and name, or the tokens of an issuer that match each of user, group and claims that is set.
                    type: object
                    properties:
                      kind:
                        description: Either User or Group, as Kubernetes knows them.
                        type: string
                        enum: [User, Group]
                      name:
                        description: Name of that user or group.
                        type: string
                        maxLength: 256
                      issuer:
                        description: Name of one of the cluster's gateway.issuers.
                        type: string
                        maxLength: 63
                      # A dropped null would admit more, so the conditions keep theirs for the operator to refuse.
                      user:
                        description: Value of the issuer's usernameClaim.
                        type: string
                        nullable: true
                        maxLength: 256
                      group:
                        description: One of the values of the issuer's groupsClaim.
                        type: string
                        nullable: true
                        maxLength: 256
                      claims:
                        description: Claims that the token must have, with exactly these values, such as repository and ref.
                        type: object
                        nullable: true
                        maxProperties: 8
                        additionalProperties:
                          type: string
                          nullable: true
                          maxLength: 256
                revokeCertificatesBefore:
                  description: Revokes the user's certificates that were issued before this time (RFC 3339), and puts a new one in its Secret. Set it to the current time. Removing it does not undo the revocation.
                  type: string
                  format: date-time
                  maxLength: 40
            status:
              description: RheaUserStatus is the most recently observed state of the user. Read-only.
              type: object
              default: { observedGeneration: -1 }
              properties:
                observedGeneration:
                  description: The metadata.generation that this status reflects; -1 until the operator has seen the object.
                  type: integer
                  format: int64
                userName:
                  description: The user's name in logs and metrics, NAME.NAMESPACE and a random suffix, which changes at a revocation.
                  type: string
                secretName:
                  description: The Secret that applications mount.
                  type: string
                quota:
                  description: The quota in force.
                  type: string
                keys:
                  description: Number of keys that the user can write, as of measuredAt.
                  type: integer
                  format: int64
                size:
                  description: Their size with their values, rounded up, as of measuredAt.
                  type: string
                measuredAt:
                  description: When keys and size were last written here (RFC 3339). A small change is written after ten minutes.
                  type: string
                  format: date-time
                conditions:
                  description: Current conditions, Ready, Reconciling and Stalled. They follow kstatus.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    description: UserCondition describes one aspect of the object's state and when it last changed.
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
