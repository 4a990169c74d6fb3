{{- if and (include "rhea.enabled" .) .Values.metrics.service.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rhea.fullname" . }}
  namespace: {{ include "rhea.namespace" $ }}
  {{- include "rhea.metadata" (list $ .Values.metrics.service) | nindent 2 }}
spec:
  type: ClusterIP
  {{- include "rhea.optionalFields" (list (pick .Values.metrics.service "ipFamilyPolicy" "ipFamilies") 2) }}
  selector:
    {{- include "rhea.selectorLabels" . | nindent 4 }}
  ports:
    - name: http
      port: 8081
      targetPort: http
      protocol: TCP
{{- end }}
