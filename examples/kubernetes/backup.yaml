# A cluster with continuous backup, and one backup on demand. See docs/operating/backup.md.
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
  restoreFrom:
    ifExists: true # starts empty the first time, and from the newest backup after a loss
---
apiVersion: rheakv.io/v1alpha1
kind: RheaKeyspace
metadata:
  name: tenant-a
spec:
  clusterName: demo
  tokenTTL: 15m # for password logins; if unset, tokens expire only when idle
---
apiVersion: rheakv.io/v1alpha1
kind: RheaBackup
metadata:
  name: before-upgrade
spec:
  clusterName: demo
