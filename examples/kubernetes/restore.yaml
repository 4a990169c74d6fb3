# Brings back the cluster of backup.yaml after its namespace and volumes are lost. See docs/operating/restore.md.
# It writes backups to the same destination. While the original still runs, use restore-drill.yaml instead.
apiVersion: v1
kind: Secret
metadata:
  name: demo-bucket
stringData:
  AWS_ACCESS_KEY_ID: replace-me
  AWS_SECRET_ACCESS_KEY: replace-me
---
apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata:
  name: demo
spec:
  stores:
    replicas: 3
  etcd:
    enabled: true
  backup:
    destination:
      s3:
        url: s3://backups/demo
        endpoint: https://s3.example.com
        credentialsSecret: demo-bucket
    retention: 7d
  restoreFrom: {} # the newest point in backup.destination; or set source, time or id
---
apiVersion: rheakv.io/v1alpha1
kind: RheaKeyspace
metadata:
  name: tenant-a
spec:
  clusterName: demo
