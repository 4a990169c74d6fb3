{{/* With --reuse-values, Helm uses the installed chart's defaults, so templates must work without any value added since. */}}

{{- define "rhea.enabled" -}}
{{- if ne (toString .Values.enabled) "false" }}true{{ end -}}
{{- end -}}

{{- define "rhea.namespace" -}}
{{- .Values.namespaceOverride | default .Release.Namespace -}}
{{- end -}}

{{/* Name of the Deployment and related objects. */}}
{{- define "rhea.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 63 | trimSuffix "-" -}}
{{- else if .Values.nameOverride -}}
{{- printf "%s-%s" .Release.Name .Values.nameOverride | trunc 63 | trimSuffix "-" -}}
{{- else if hasSuffix "operator" .Release.Name -}}
{{- .Release.Name | trunc 63 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-operator" (.Release.Name | trunc 54 | trimSuffix "-") -}}
{{- end -}}
{{- end -}}

{{/* The Secret with the token for the metrics that name tenants, if there is one. */}}
{{- define "rhea.metricsTokenSecret" -}}
{{- if .Values.metrics.tokenSecret -}}
{{- .Values.metrics.tokenSecret -}}
{{- else if .Values.metrics.serviceMonitor.enabled -}}
{{- include "rhea.fullname" . -}}-metrics
{{- end -}}
{{- end -}}

{{/* Name for cluster-scoped objects. Keeps same-named releases in different namespaces apart. */}}
{{- define "rhea.clusterWideName" -}}
{{- printf "%s-%s" (include "rhea.namespace" .) (include "rhea.fullname" .) -}}
{{- end -}}

{{/* Selector labels for the operator pods. The name is fixed because each cluster's NetworkPolicy matches on it. */}}
{{- define "rhea.selectorLabels" -}}
app.kubernetes.io/name: rhea-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "rhea.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name (.Chart.Version | replace "+" "_") }}
{{ include "rhea.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/component: operator
app.kubernetes.io/part-of: rhea
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* An object's labels and annotations. Takes a list: the root context, then optionally a map with the object's own. */}}
{{- define "rhea.metadata" -}}
{{- $root := first . -}}
{{- $own := rest . | first | default dict -}}
{{- $labels := include "rhea.labels" $root | fromYaml -}}
{{- range list ($root.Values.global).commonLabels $root.Values.commonLabels $own.labels -}}
{{- $labels = mergeOverwrite $labels (. | default dict) -}}
{{- end -}}
labels:
  {{- toYaml $labels | nindent 2 }}
{{- with mergeOverwrite (dict) ($root.Values.commonAnnotations | default dict) ($own.annotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* As rhea.metadata, for what running clusters need: with crds.keep, it survives an uninstall or a prune. */}}
{{- define "rhea.keptMetadata" -}}
{{- $metadata := include "rhea.metadata" . | fromYaml }}
{{- if (first .).Values.crds.keep }}
{{- $annotations := $metadata.annotations | default dict }}
{{- $argo := "argocd.argoproj.io/sync-options" }}
{{- $_ := set $annotations $argo (list "Prune=false,Delete=false" (get $annotations $argo) | compact | join ",") }}
{{- $_ := set $annotations "kustomize.toolkit.fluxcd.io/prune" "disabled" }}
{{- $_ := set $annotations "helm.sh/resource-policy" "keep" }}
{{- $_ := set $metadata "annotations" $annotations }}
{{- end }}
{{- toYaml $metadata }}
{{- end -}}

{{/* The entries of a map that are not empty, each on a new line. Takes a list: the map and the indentation. */}}
{{- define "rhea.optionalFields" -}}
{{- range $key, $value := first . }}
{{- if $value }}{{ dict $key $value | toYaml | nindent (last $) }}{{ end }}
{{- end }}
{{- end -}}

{{- define "rhea.image" -}}
{{- $name := .Values.image.repository -}}
{{- with .Values.image.registry | default (.Values.global).imageRegistry -}}
{{- $name = printf "%s/%s" (trimSuffix "/" .) $name -}}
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

{{/* The operator's permissions in watched namespaces. */}}
{{- define "rhea.namespacedRules" -}}
- apiGroups: [rheakv.io]
  resources: [rheaclusters, rheakeyspaces, rheadata]
  verbs: [get, list, watch, patch]
- apiGroups: [rheakv.io]
  resources: [rheabackups, rheausers]
  verbs: [get, list, watch]
- apiGroups: [rheakv.io]
  resources: [rheastores]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [rheakv.io]
  resources: [rheaclusters/status, rheastores/status, rheakeyspaces/status, rheabackups/status, rheadata/status, rheausers/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [pods, persistentvolumeclaims, services, secrets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [get, create, patch, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [roles, rolebindings]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [services/proxy]
  verbs: [get]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [cert-manager.io]
  resources: [certificaterequests]
  verbs: [get, list, create, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end -}}

{{/* Granted within a watched namespace, so "namespaces" means only that one. */}}
{{- define "rhea.finalizerBindingRules" -}}
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings]
  resourceNames: [{{ include "rhea.clusterWideName" . }}]
  verbs: [get]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings]
  resourceNames: [{{ include "rhea.clusterWideName" . }}-finalizers]
  verbs: [get, create, patch, delete]
{{- end -}}

{{/* Read access to cluster-scoped resources, and the right to add gateways to one binding. */}}
{{- define "rhea.clusterWideRules" -}}
- apiGroups: [""]
  resources: [namespaces, nodes, persistentvolumes]
  verbs: [get, list, watch]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get, list, watch]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings]
  resourceNames: [{{ include "rhea.clusterWideName" . }}-token-review]
  verbs: [get, patch]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [{{ include "rhea.clusterWideName" . }}-token-review]
  verbs: [bind]
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests]
  verbs: [list, watch]
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests/approval, certificatesigningrequests/status]
  verbs: [patch]
- apiGroups: [certificates.k8s.io]
  resources: [signers]
  resourceNames: [rheakv.io/person]
  verbs: [approve, sign]
{{- end -}}
