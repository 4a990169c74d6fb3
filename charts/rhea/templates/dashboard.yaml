{{- /* An upgrade with --reuse-values from an older chart has no such value. */}}
{{- $dashboard := .Values.metrics.dashboard | default dict }}
{{- if $dashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rhea.fullname" . }}-dashboard
  namespace: {{ $dashboard.namespace | default .Release.Namespace }}
  labels:
    {{- include "rhea.labels" . | nindent 4 }}
    {{- $dashboard.labels | default (dict "grafana_dashboard" "1") | toYaml | nindent 4 }}
  {{- with $dashboard.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  rhea.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
