{{/* Takes a list of two maps, and merges the second over the first. A null removes a key. */}}
{{- define "rhea.merged" -}}
{{- $overrides := last . | default dict -}}
{{- $merged := mergeOverwrite (first .) $overrides -}}
{{- range $key, $value := $overrides -}}
{{- if kindIs "invalid" $value }}{{ $_ := unset $merged $key }}{{ end -}}
{{- end -}}
{{- toYaml $merged -}}
{{- end -}}

{{- define "rhea.containerSecurity" -}}
{{- $restricted := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{- include "rhea.merged" (list $restricted .Values.containerSecurityContext) -}}
{{- end -}}

{{- define "rhea.podSecurity" -}}
{{- $context := .Values.podSecurityContext | default dict -}}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- range list "runAsUser" "runAsGroup" -}}
{{- if eq (get $context . | int) 65532 }}{{ $context = omit $context . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- include "rhea.merged" (list (dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault")) $context) -}}
{{- end -}}

{{/* Fields that the operator's pod and the test pod share. */}}
{{- define "rhea.sharedPodSpec" -}}
{{- $secrets := list -}}
{{- range list .Values.image.pullSecrets .Values.imagePullSecrets (.Values.global).imagePullSecrets -}}
{{- range . -}}
{{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) -}}
{{- end -}}
{{- end -}}
{{- $fields := pick .Values "nodeSelector" "tolerations" "runtimeClassName" "schedulerName" -}}
enableServiceLinks: false
securityContext:
  {{- include "rhea.podSecurity" . | nindent 2 }}
{{- include "rhea.optionalFields" (list (set $fields "imagePullSecrets" (uniq $secrets)) 0) }}
{{- end -}}

{{/* Metadata of the operator's pods. It omits the chart's version, so that a new chart alone restarts nothing. */}}
{{- define "rhea.podMetadata" -}}
{{- $annotations := mergeOverwrite (dict "kubectl.kubernetes.io/default-container" "operator" "cluster-autoscaler.kubernetes.io/safe-to-evict" "true") (.Values.podAnnotations | default dict) -}}
{{- $metadata := include "rhea.metadata" (list . (dict "labels" .Values.podLabels "annotations" $annotations)) | fromYaml -}}
{{- range $key, $value := include "rhea.selectorLabels" . | fromYaml -}}
{{- if ne (get $metadata.labels $key) $value -}}
{{- fail (printf "the label %s selects the operator's pods: remove it from podLabels and commonLabels" $key) -}}
{{- end -}}
{{- end -}}
{{- $_ := unset $metadata.labels "helm.sh/chart" -}}
{{- toYaml $metadata -}}
{{- end -}}
