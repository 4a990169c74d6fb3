# A cluster that speaks etcd, and one keyspace in it. Clients use the Secret tenant-a-etcd; see docs/guides/etcd.md.
apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata:
  name: demo
spec:
  stores:
    replicas: 3
  etcd:
    enabled: true
---
apiVersion: rheakv.io/v1alpha1
kind: RheaKeyspace
metadata:
  name: tenant-a
spec:
  clusterName: demo
  quota: 2Gi
  history: 1h
  tokenTTL: 15m # for password logins; if unset, tokens expire only when idle
  weight: 1 # its share of a busy store, up to 100
  secretName: tenant-a-etcd # the default
  deletionPolicy: Retain # Delete removes the data together with this object
