# Writes a key and reads it back with rheactl, as the user app. README.md creates that user.
# cluster.json lists the addresses and the certificate files next to it.
apiVersion: batch/v1
kind: Job
metadata:
  name: rhea-hello
spec:
  backoffLimit: 3
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rhea-hello
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: put
          image: rhea:0.7.0
          command: [rheactl, --cluster-file=/etc/rhea/client/cluster.json, put, app/greeting, hello]
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: client, mountPath: /etc/rhea/client, readOnly: true }
      containers:
        - name: get
          image: rhea:0.7.0
          command: [rheactl, --cluster-file=/etc/rhea/client/cluster.json, get, app/greeting]
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: client, mountPath: /etc/rhea/client, readOnly: true }
      volumes:
        - name: client
          secret:
            secretName: demo-user-app
            defaultMode: 0440
