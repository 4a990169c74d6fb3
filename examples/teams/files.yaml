# Gives a program the keys under billing/config/ as files in /etc/billing. It needs the RheaUser of user.yaml.
apiVersion: v1
kind: Pod
metadata: { name: files, namespace: billing }
spec:
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    seccompProfile: { type: RuntimeDefault }
  initContainers:
    - name: first-copy # the program starts only when the files are there
      image: rhea:0.7.0
      command: [rheactl, sync, --prefix, billing/config/, --dir, /files, --once]
      securityContext: &restricted
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      volumeMounts: &mounts
        - { name: rhea, mountPath: /var/run/rhea, readOnly: true }
        - { name: files, mountPath: /files }
    - name: sync # a sidecar, which keeps the files current
      restartPolicy: Always
      image: rhea:0.7.0
      command: [rheactl, sync, --prefix, billing/config/, --dir, /files]
      resources:
        requests: { cpu: 10m, memory: 96Mi }
      securityContext: *restricted
      volumeMounts: *mounts
  containers:
    - name: app # stands for your program: it prints a file every second, and has no credentials
      image: rhea:0.7.0
      command:
        - node
        - --eval
        - |
          process.on("SIGTERM", () => process.exit());
          setInterval(() => console.log(fs.readFileSync("/etc/billing/currency", "utf8")), 1000);
      securityContext:
        runAsUser: 1000
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: files, mountPath: /etc/billing, readOnly: true }
  volumes:
    - { name: rhea, secret: { secretName: app-rhea } }
    - { name: files, emptyDir: { medium: Memory } }
