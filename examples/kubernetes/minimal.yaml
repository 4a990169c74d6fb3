# The minimal spec: three PD members, three stores with 10Gi each, three peers per region and TLS everywhere.
apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata:
  name: minimal
spec:
  stores:
    replicas: 3
