{{- if and (include "rhea.enabled" .) .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "rhea.serviceAccountName" . }}
  namespace: {{ include "rhea.namespace" $ }}
  {{- include "rhea.metadata" (list $ .Values.serviceAccount) | nindent 2 }}
automountServiceAccountToken: {{ ne (toString .Values.serviceAccount.automountServiceAccountToken) "false" }}
{{- end }}
