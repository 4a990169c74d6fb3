{{- $egress := .Values.networkPolicy.egress | default dict }}
{{- if and $egress.enabled (not .Values.networkPolicy.enabled) }}
{{- fail "networkPolicy.egress.enabled needs networkPolicy.enabled" }}
{{- end }}
{{- if and (not $egress.enabled) (or $egress.apiServerCIDRs $egress.apiServerPorts $egress.extraRules) }}
{{- fail "the rules in networkPolicy.egress need networkPolicy.egress.enabled" }}
{{- end }}
{{- if and (include "rhea.enabled" .) .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "rhea.fullname" . }}
  namespace: {{ include "rhea.namespace" $ }}
  {{- include "rhea.metadata" (list $) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "rhea.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress{{ if $egress.enabled }}, Egress{{ end }}]
  ingress:
    - from:
        - namespaceSelector:
            {{- with .Values.networkPolicy.metricsNamespaceLabels }}
            matchLabels:
              {{- toYaml . | nindent 14 }}
            {{- else }} {}
            {{- end }}
      ports:
        - protocol: TCP
          port: http
        # Istio's ambient mode and Linkerd
        - { protocol: TCP, port: 15008 }
        - { protocol: TCP, port: 4143 }
    # The kubelet's probes in Istio's ambient mode
    - from:
        - ipBlock: { cidr: 169.254.7.127/32 }
        - ipBlock: { cidr: "fd16:9254:7127:1337:ffff:ffff:ffff:ffff/128" }
      ports:
        - { protocol: TCP, port: http }
  {{- if $egress.enabled }}
  egress:
    # DNS
    - ports:
        {{- range list 53 5353 }}
        - { protocol: UDP, port: {{ . }} }
        - { protocol: TCP, port: {{ . }} }
        {{- end }}
    # The API server
    - ports:
        {{- range $egress.apiServerPorts | default (list 443 6443 8443 16443) }}
        - { protocol: TCP, port: {{ int . }} }
        {{- end }}
      {{- with $egress.apiServerCIDRs }}
      to:
        {{- range . }}
        - ipBlock: { cidr: {{ quote . }} }
        {{- end }}
      {{- end }}
    # PD, stores, the backup agent and keyspaces, directly or through a mesh
    - ports:
        {{- range list 7400 7410 7411 2379 15008 4143 }}
        - { protocol: TCP, port: {{ . }} }
        {{- end }}
      to:
        - podSelector:
            matchExpressions:
              - { key: rheakv.io/cluster, operator: Exists }
          namespaceSelector:
            {{- with .Values.watchNamespaces }}
            matchExpressions:
              - { key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }} }
            {{- else }} {}
            {{- end }}
    {{- with $egress.extraRules }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
{{- end }}
