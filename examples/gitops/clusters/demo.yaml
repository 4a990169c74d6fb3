# A cluster as stored in git. The operator applies defaults on read and never writes to spec, so there is no drift to ignore.
apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata:
  name: demo
spec:
  stores:
    replicas: 3
