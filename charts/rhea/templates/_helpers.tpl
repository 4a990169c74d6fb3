{{/* Name of the Deployment and related objects. */}}
{{- define "rhea.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 63 | trimSuffix "-" -}}
{{- else if hasSuffix "operator" .Release.Name -}}
{{- .Release.Name | trunc 63 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-operator" (.Release.Name | trunc 54 | trimSuffix "-") -}}
{{- end -}}
{{- end -}}

{{/* Name for cluster-scoped objects. Keeps same-named releases in different namespaces apart. */}}
{{- define "rhea.clusterWideName" -}}
{{- printf "%s-%s" .Release.Namespace (include "rhea.fullname" .) -}}
{{- end -}}

{{/* Selector labels for the operator pods. The name is fixed because each cluster's NetworkPolicy matches on it. */}}
{{- define "rhea.selectorLabels" -}}
app.kubernetes.io/name: rhea-operator
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "rhea.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name (.Chart.Version | replace "+" "_") }}
{{ include "rhea.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/component: operator
app.kubernetes.io/part-of: rhea
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "rhea.image" -}}
{{- $name := .Values.image.repository -}}
{{- if .Values.image.registry -}}
{{- $name = printf "%s/%s" (.Values.image.registry | trimSuffix "/") $name -}}
{{- end -}}
{{- if .Values.image.digest -}}
{{- printf "%s@%s" $name .Values.image.digest -}}
{{- else -}}
{{- printf "%s:%s" $name (.Values.image.tag | default .Chart.AppVersion) -}}
{{- end -}}
{{- end -}}

{{- define "rhea.serviceAccountName" -}}
{{- if .Values.serviceAccount.create -}}
{{- .Values.serviceAccount.name | default (include "rhea.fullname" .) -}}
{{- else -}}
{{- .Values.serviceAccount.name | default "default" -}}
{{- end -}}
{{- end -}}

{{/* Restricted profile for a container. */}}
{{- define "rhea.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end -}}

{{/* Restricted profile for a pod. */}}
{{- define "rhea.podSecurity" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
seccompProfile:
  type: RuntimeDefault
{{- end -}}

{{/* The operator's permissions in watched namespaces. */}}
{{- define "rhea.namespacedRules" -}}
- apiGroups: [rheakv.io]
  resources: [rheaclusters, rheakeyspaces]
  verbs: [get, list, watch, patch]
- apiGroups: [rheakv.io]
  resources: [rheastores]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [rheakv.io]
  resources: [rheaclusters/status, rheastores/status, rheakeyspaces/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [pods, persistentvolumeclaims, services, secrets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end -}}

{{/* Read access to cluster-scoped resources. */}}
{{- define "rhea.clusterWideRules" -}}
- apiGroups: [""]
  resources: [nodes, persistentvolumes]
  verbs: [get, list, watch]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get, list, watch]
{{- end -}}
