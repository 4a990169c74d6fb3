{{- if .Values.metrics.prometheusRule.enabled }}
{{- $job := printf "job=%q" (include "rhea.fullname" .) }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "rhea.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "rhea.labels" . | nindent 4 }}
    {{- with .Values.metrics.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    - name: rhea-operator
      rules:
        - alert: RheaOperatorAbsent
          expr: absent(leader_election_master_status{ {{- $job -}} } == 1)
          for: 5m
          labels: { severity: critical }
          annotations:
            summary: The Rhea operator has no leader. Clusters keep running but are not repaired or updated.
        - alert: RheaReconcileErrors
          expr: increase(controller_runtime_reconcile_errors_total{ {{- $job -}} }[10m]) > 5
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: The Rhea operator keeps failing to reconcile. Check its logs.
    - name: rhea-clusters
      rules:
        - alert: RheaRegionsWithoutQuorum
          expr: rhea_cluster_regions_no_quorum > 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: {{ "RheaCluster {{ $labels.namespace }}/{{ $labels.name }} has {{ $value }} regions that cannot accept writes." | quote }}
        - alert: RheaRegionsUnderReplicated
          expr: rhea_cluster_regions_under_replicated > 0
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: {{ "RheaCluster {{ $labels.namespace }}/{{ $labels.name }} has {{ $value }} under-replicated regions." | quote }}
        - alert: RheaClusterNotReady
          expr: rhea_cluster_ready == 0
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: {{ "RheaCluster {{ $labels.namespace }}/{{ $labels.name }} is not ready or is suspended. See kubectl describe." | quote }}
        - alert: RheaClusterBlocked
          expr: rhea_cluster_blocked > 0
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: {{ "RheaCluster {{ $labels.namespace }}/{{ $labels.name }} is blocked. See status.blocked." | quote }}
        - alert: RheaReplicasDiffer
          expr: increase(rhea_store_odd_replicas_total[1h]) > 0
          labels: { severity: critical }
          annotations:
            summary: {{ "Store {{ $labels.pod }} in {{ $labels.namespace }} found inconsistent replicas. Run kubectl rhea verify to list the regions." | quote }}
        - alert: RheaCertificateExpires
          expr: rhea_cluster_certificate_expiry_seconds < 7 * 86400
          for: 1h
          labels: { severity: critical }
          annotations:
            summary: {{ "A certificate of RheaCluster {{ $labels.namespace }}/{{ $labels.name }} expires in {{ $value | humanizeDuration }} and has not been renewed." | quote }}
        - alert: RheaCaExpires
          expr: rhea_cluster_ca_expiry_seconds < 30 * 86400
          for: 1h
          labels: { severity: warning }
          annotations:
            summary: {{ "The CA of RheaCluster {{ $labels.namespace }}/{{ $labels.name }} expires in {{ $value | humanizeDuration }}." | quote }}
{{- end }}
