{{- if include "rhea.enabled" . }}
{{- if .Values.metrics.serviceMonitor.enabled }}
{{- if not .Values.metrics.service.enabled }}
{{- fail "metrics.serviceMonitor.enabled needs metrics.service.enabled" }}
{{- end }}
{{- if not .Values.metrics.tokenSecret }}
---
# It has no permissions. Kubernetes generates its token, so that the chart renders the same each time.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "rhea.metricsTokenSecret" . }}
  namespace: {{ include "rhea.namespace" $ }}
  {{- include "rhea.metadata" (list $ dict) | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "rhea.metricsTokenSecret" . }}
  namespace: {{ include "rhea.namespace" $ }}
  {{- $account := dict "kubernetes.io/service-account.name" (include "rhea.metricsTokenSecret" .) }}
  {{- include "rhea.metadata" (list $ (dict "annotations" $account)) | nindent 2 }}
type: kubernetes.io/service-account-token
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "rhea.fullname" . }}
  namespace: {{ include "rhea.namespace" $ }}
  {{- include "rhea.metadata" (list $ .Values.metrics.serviceMonitor) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "rhea.selectorLabels" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.metrics.serviceMonitor.interval }}
      {{- include "rhea.optionalFields" (list (pick .Values.metrics.serviceMonitor "scrapeTimeout" "relabelings" "metricRelabelings") 6) }}
      authorization:
        credentials: { name: {{ include "rhea.metricsTokenSecret" . | quote }}, key: token }
      honorLabels: true # namespace, name and pod refer to the cluster
{{- end }}
{{- if .Values.metrics.podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "rhea.fullname" . }}-clusters
  namespace: {{ include "rhea.namespace" $ }}
  {{- include "rhea.metadata" (list $ .Values.metrics.podMonitor) | nindent 2 }}
spec:
  namespaceSelector:
    {{- with .Values.watchNamespaces }}
    matchNames:
      {{- toYaml . | nindent 6 }}
    {{- else }}
    any: true
    {{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: rhea
      app.kubernetes.io/managed-by: rhea-operator
  podTargetLabels: [rheakv.io/cluster, app.kubernetes.io/component]
  podMetricsEndpoints:
    - port: status
      path: /metrics
      interval: {{ .Values.metrics.podMonitor.interval }}
      {{- include "rhea.optionalFields" (list (pick .Values.metrics.podMonitor "scrapeTimeout" "relabelings" "metricRelabelings") 6) }}
{{- end }}
{{- end }}
