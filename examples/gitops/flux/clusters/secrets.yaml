# Flux fills in the values from the Secret flux-system/demo-credentials, so they outlive the cluster's namespace.
apiVersion: v1
kind: Secret
metadata:
  name: demo-bucket
stringData:
  AWS_ACCESS_KEY_ID: ${AWS_ACCESS_KEY_ID}
  AWS_SECRET_ACCESS_KEY: ${AWS_SECRET_ACCESS_KEY}
---
apiVersion: v1
kind: Secret
metadata:
  name: demo-issuer
type: kubernetes.io/tls
data:
  tls.crt: ${CA_CRT_BASE64}
  tls.key: ${CA_KEY_BASE64}
