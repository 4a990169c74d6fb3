{{- if include "rhea.enabled" . }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "rhea.fullname" . }}
  namespace: {{ include "rhea.namespace" $ }}
  {{- include "rhea.metadata" (list $ (dict "labels" .Values.deploymentLabels "annotations" .Values.deploymentAnnotations)) | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  revisionHistoryLimit: {{ hasKey .Values "revisionHistoryLimit" | ternary .Values.revisionHistoryLimit 3 }}
  {{- include "rhea.optionalFields" (list (pick .Values "strategy") 2) }}
  selector:
    matchLabels:
      {{- include "rhea.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      {{- include "rhea.podMetadata" . | nindent 6 }}
    spec:
      serviceAccountName: {{ include "rhea.serviceAccountName" . }}
      automountServiceAccountToken: {{ ne (toString .Values.automountServiceAccountToken) "false" }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.priorityClassName | default (.Values.global).priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- include "rhea.sharedPodSpec" . | nindent 6 }}
      {{- include "rhea.optionalFields" (list (pick .Values "affinity" "dnsPolicy" "dnsConfig" "hostAliases" "initContainers") 6) }}
      containers:
        - name: operator
          image: {{ include "rhea.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [rhea-operator]
          args:
            - --default-image={{ .Values.defaultImage | default (include "rhea.image" .) }}
            {{- with .Values.watchNamespaces }}
            - --watch-namespaces={{ join "," . }}
            {{- end }}
            - --leader-election-namespace=$(POD_NAMESPACE)
            - --health-address=0.0.0.0:8081
            {{- if include "rhea.metricsTokenSecret" . }}
            - --metrics-token-file=/var/run/rhea-metrics/token
            {{- end }}
            - --log-level={{ .Values.logLevel }}
            - --workers={{ .Values.workers }}
            {{- with .Values.clusterDomain | default (.Values.global).clusterDomain }}
            - {{ printf "--cluster-domain=%s" . | quote }}
            {{- end }}
            {{- with .Values.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.namespace
            {{- if .Values.rbac.create }}
            - name: RHEA_TOKEN_REVIEW_BINDING
              value: {{ include "rhea.clusterWideName" . }}-token-review
            - name: RHEA_ROLE_BINDING
              value: {{ include "rhea.clusterWideName" . }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- include "rhea.optionalFields" (list (dict "envFrom" .Values.extraEnvFrom) 10) }}
          ports:
            - name: http
              containerPort: 8081
              protocol: TCP
          startupProbe:
            httpGet: { path: /livez, port: http }
            {{- include "rhea.merged" (list (dict "periodSeconds" 2 "failureThreshold" 30) .Values.startupProbe) | nindent 12 }}
          livenessProbe:
            httpGet: { path: /livez, port: http }
            {{- include "rhea.merged" (list (dict "periodSeconds" 10 "timeoutSeconds" 5 "failureThreshold" 6) .Values.livenessProbe) | nindent 12 }}
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            {{- include "rhea.merged" (list (dict "periodSeconds" 2 "timeoutSeconds" 5) .Values.readinessProbe) | nindent 12 }}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "rhea.containerSecurity" . | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            {{- if include "rhea.metricsTokenSecret" . }}
            - name: metrics-token
              mountPath: /var/run/rhea-metrics
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        # The operator's client certificate files. Kept in memory, never on the node's disk.
        - name: tmp
          emptyDir:
            medium: Memory
            sizeLimit: 32Mi
        {{- with include "rhea.metricsTokenSecret" . }}
        - name: metrics-token
          secret:
            secretName: {{ quote . }}
            items: [{ key: token, path: token }]
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      topologySpreadConstraints:
        {{- $selector := dict "matchLabels" (include "rhea.selectorLabels" . | fromYaml) }}
        {{- $acrossNodes := dict "maxSkew" 1 "topologyKey" "kubernetes.io/hostname" "whenUnsatisfiable" "ScheduleAnyway" }}
        {{- range .Values.topologySpreadConstraints | default (list $acrossNodes) }}
        {{- set (deepCopy .) "labelSelector" (.labelSelector | default $selector) | list | toYaml | nindent 8 }}
        {{- end }}
{{- end }}
