# Restores a copy of the cluster of backup.yaml. Apply it in another namespace. See docs/operating/restore.md.
# It has no spec.backup, so it never writes to the bucket, and read-only credentials are enough.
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
  restoreFrom:
    source:
      s3:
        url: s3://backups/demo
        endpoint: https://s3.example.com
        credentialsSecret: demo-bucket
---
apiVersion: rheakv.io/v1alpha1
kind: RheaKeyspace
metadata:
  name: tenant-a
spec:
  clusterName: demo
