# Runs app.mjs on the Rhea image, which has Node and the client library.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: billing
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: billing }
  template:
    metadata:
      labels: { app.kubernetes.io/name: billing }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: app
          image: rhea:0.7.0
          command: [node, /opt/rhea/app/app.mjs]
          env:
            - { name: RHEA_CLUSTER_FILE, value: /etc/rhea/client/cluster.json }
          resources:
            requests: { cpu: 10m, memory: 64Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: client, mountPath: /etc/rhea/client, readOnly: true }
            - { name: program, mountPath: /opt/rhea/app, readOnly: true }
      volumes:
        - name: client
          secret:
            secretName: app-rhea
            items: # the pod waits until the operator has written these
              - { key: cluster.json, path: cluster.json }
              - { key: ca.crt, path: ca.crt }
              - { key: tls.crt, path: tls.crt }
              - { key: tls.key, path: tls.key }
        - name: program
          configMap: { name: app }
