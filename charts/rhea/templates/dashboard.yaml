{{- if include "rhea.enabled" . }}
{{- /* An upgrade with --reuse-values from an older chart has no such value. */}}
{{- $dashboard := .Values.metrics.dashboard | default dict }}
{{- if $dashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rhea.fullname" . }}-dashboard
  namespace: {{ $dashboard.namespace | default (include "rhea.namespace" .) }}
  {{- include "rhea.metadata" (list $ (dict "labels" ($dashboard.labels | default (dict "grafana_dashboard" "1")) "annotations" $dashboard.annotations)) | nindent 2 }}
data:
  rhea.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
{{- end }}
