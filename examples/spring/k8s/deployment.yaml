apiVersion: apps/v1
kind: Deployment
metadata: { name: billing, namespace: billing }
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: billing }
  template:
    metadata:
      labels: { app.kubernetes.io/name: billing }
    spec:
      automountServiceAccountToken: false
      securityContext:
        { runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: main
          image: billing:1 # Java 25, running target/billing.jar
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts: [{ name: rhea, mountPath: /var/run/rhea, readOnly: true }]
      volumes:
        - name: rhea
          secret: { secretName: app-rhea }
