# A cluster without PD pods of its own: it uses the PD of the RheaCluster "demo" (../rheacluster.yaml) in the same namespace.
# Data, settings, users and certificates are its own. Either of the two can be deleted without disturbing the other.
apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata:
  name: orders
spec:
  pd:
    cluster: demo
  stores:
    replicas: 3
