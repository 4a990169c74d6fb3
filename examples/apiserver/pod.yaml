apiVersion: v1
kind: Pod
metadata:
  name: tenant-a-apiserver
spec:
  automountServiceAccountToken: false
  containers:
    - name: apiserver
      image: kube-apiserver:v1.34.4 # put your registry in front
      command:
        - kube-apiserver
        - --etcd-servers=$(ETCD_ENDPOINTS)
        - --etcd-cafile=/etc/etcd/ca.crt
        - --etcd-certfile=/etc/etcd/tls.crt
        - --etcd-keyfile=/etc/etcd/tls.key
        - --service-account-issuer=https://tenant-a.example
        - --service-account-key-file=/etc/apiserver/sa.key
        - --service-account-signing-key-file=/etc/apiserver/sa.key
        - --service-cluster-ip-range=10.200.0.0/16
        - --token-auth-file=/etc/apiserver/tokens.csv
        - --authorization-mode=RBAC
        - --cert-dir=/certs
      env:
        - name: ETCD_ENDPOINTS
          valueFrom: { secretKeyRef: { name: tenant-a-etcd, key: endpoints } }
      readinessProbe:
        httpGet: { path: /readyz, port: 6443, scheme: HTTPS }
        periodSeconds: 2
      volumeMounts:
        - { name: etcd, mountPath: /etc/etcd, readOnly: true }
        - { name: apiserver, mountPath: /etc/apiserver, readOnly: true }
        - { name: certs, mountPath: /certs }
  volumes:
    - { name: etcd, secret: { secretName: tenant-a-etcd } }
    - { name: apiserver, secret: { secretName: tenant-a-apiserver } }
    - { name: certs, emptyDir: {} }
