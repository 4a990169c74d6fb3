# `helm test` checks that the image can be pulled and its programs start under the restricted profile.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "rhea.fullname" . }}-test
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: rhea-test
    app.kubernetes.io/instance: {{ .Release.Name }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ . }}
    {{- end }}
  {{- end }}
  securityContext:
    {{- include "rhea.podSecurity" . | nindent 4 }}
  containers:
    - name: version
      image: {{ include "rhea.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [rheactl, --version]
      resources:
        requests:
          cpu: 50m
          memory: 64Mi
      securityContext:
        {{- include "rhea.containerSecurity" . | nindent 8 }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
