{{- if include "rhea.enabled" . }}
# `helm test` checks that the image can be pulled and its programs start under the restricted profile.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "rhea.fullname" . }}-test
  namespace: {{ include "rhea.namespace" $ }}
  {{- $labels := dict "app.kubernetes.io/name" "rhea-test" "app.kubernetes.io/component" "test" }}
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- include "rhea.metadata" (list $ (dict "labels" $labels "annotations" $hook)) | nindent 2 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "rhea.sharedPodSpec" . | nindent 2 }}
  containers:
    - name: version
      image: {{ include "rhea.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [rheactl, --version]
      {{- include "rhea.optionalFields" (list (pick .Values "resources") 6) }}
      securityContext:
        {{- include "rhea.containerSecurity" . | nindent 8 }}
{{- end }}
