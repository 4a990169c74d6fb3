{{- if and (include "rhea.enabled" .) .Values.rbac.create }}
{{- $root := . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "rhea.clusterWideName" . }}
  {{- include "rhea.metadata" (list $) | nindent 2 }}
rules:
  {{- include "rhea.clusterWideRules" . | nindent 2 }}
  {{- if not .Values.watchNamespaces }}
  {{- include "rhea.namespacedRules" . | nindent 2 }}
  # To release the bindings that the operator made while watchNamespaces was set.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings]
    resourceNames: [{{ include "rhea.clusterWideName" . }}-finalizers]
    verbs: [list, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "rhea.clusterWideName" . }}
  {{- include "rhea.metadata" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "rhea.clusterWideName" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "rhea.serviceAccountName" . }}
    namespace: {{ include "rhea.namespace" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "rhea.clusterWideName" . }}-token-review
  {{- include "rhea.keptMetadata" (list $) | nindent 2 }}
rules:
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
---
# The operator maintains the subjects: the ServiceAccounts of the gateways.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "rhea.clusterWideName" . }}-token-review
  {{- include "rhea.keptMetadata" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "rhea.clusterWideName" . }}-token-review
{{- $loginGroups := hasKey .Values.rbac "loginGroups" | ternary .Values.rbac.loginGroups (list "system:authenticated") }}
{{- if $loginGroups }}
---
# For kubectl rhea --user. A request gives nothing unless a RheaUser lists its sender.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "rhea.clusterWideName" . }}-login
  {{- include "rhea.metadata" (list $) | nindent 2 }}
rules:
  - apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests]
    verbs: [create, get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "rhea.clusterWideName" . }}-login
  {{- include "rhea.metadata" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "rhea.clusterWideName" . }}-login
subjects:
  {{- range $loginGroups }}
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: {{ quote . }}
  {{- end }}
{{- end }}
{{- if .Values.watchNamespaces }}
---
# Deleting a namespace deletes the Role in it, before the operator has removed its finalizers there. So the operator
# binds this role in each watched namespace, with a finalizer. It is never bound cluster-wide.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "rhea.clusterWideName" . }}-finalizers
  {{- include "rhea.metadata" (list $) | nindent 2 }}
rules:
  - apiGroups: [rheakv.io]
    resources: [rheaclusters, rheakeyspaces, rheadata]
    verbs: [get, list, watch, patch]
  {{- include "rhea.finalizerBindingRules" . | nindent 2 }}
{{- end }}
{{- range $namespace := .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "rhea.clusterWideName" $root }}
  namespace: {{ $namespace }}
  {{- include "rhea.metadata" (list $) | nindent 2 }}
rules:
  {{- include "rhea.namespacedRules" $root | nindent 2 }}
  {{- include "rhea.finalizerBindingRules" $root | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "rhea.clusterWideName" $root }}
  namespace: {{ $namespace }}
  {{- include "rhea.metadata" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "rhea.clusterWideName" $root }}
subjects:
  - kind: ServiceAccount
    name: {{ include "rhea.serviceAccountName" $root }}
    namespace: {{ include "rhea.namespace" $ }}
{{- end }}
---
# Leader election and its Lease events.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "rhea.fullname" . }}-leader
  namespace: {{ include "rhea.namespace" $ }}
  {{- include "rhea.metadata" (list $) | nindent 2 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "rhea.fullname" . }}-leader
  namespace: {{ include "rhea.namespace" $ }}
  {{- include "rhea.metadata" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "rhea.fullname" . }}-leader
subjects:
  - kind: ServiceAccount
    name: {{ include "rhea.serviceAccountName" . }}
    namespace: {{ include "rhea.namespace" $ }}
{{- if .Values.rbac.aggregateToDefaultRoles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "rhea.clusterWideName" . }}-edit
  {{- include "rhea.metadata" (list $ (dict "labels" (dict "rbac.authorization.k8s.io/aggregate-to-admin" "true" "rbac.authorization.k8s.io/aggregate-to-edit" "true"))) | nindent 2 }}
rules:
  - apiGroups: [rheakv.io]
    resources: [rheaclusters, rheakeyspaces, rheabackups, rheadata, rheausers]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [rheakv.io]
    resources: [rheaclusters/scale]
    verbs: [get, update, patch]
  # For setting drain and removeFirst. Only the operator creates and deletes stores.
  - apiGroups: [rheakv.io]
    resources: [rheastores]
    verbs: [update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "rhea.clusterWideName" . }}-view
  {{- include "rhea.metadata" (list $ (dict "labels" (dict "rbac.authorization.k8s.io/aggregate-to-admin" "true" "rbac.authorization.k8s.io/aggregate-to-edit" "true" "rbac.authorization.k8s.io/aggregate-to-view" "true"))) | nindent 2 }}
rules:
  - apiGroups: [rheakv.io]
    resources: [rheaclusters, rheastores, rheakeyspaces, rheabackups, rheadata, rheausers]
    verbs: [get, list, watch]
  - apiGroups: [rheakv.io]
    resources: [rheaclusters/status, rheastores/status, rheakeyspaces/status, rheabackups/status, rheadata/status, rheausers/status, rheaclusters/scale]
    verbs: [get]
{{- end }}
{{- end }}
