# A standby of the cluster in backup.yaml, for another Kubernetes cluster or namespace. See docs/operating/standby.md.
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
    destination: # the primary's
      s3:
        url: s3://backups/demo
        endpoint: https://s3.example.com
        credentialsSecret: demo-bucket
    retention: 7d
  standby:
    enabled: true # to switch over, set it to false here and to true on the primary
---
apiVersion: rheakv.io/v1alpha1
kind: RheaKeyspace
metadata:
  name: tenant-a
spec:
  clusterName: demo
  tokenTTL: 15m
