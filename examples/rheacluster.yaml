# The cluster that `npm start` runs. It also works with `kubectl apply -f` once the operator is installed (docs/operating/kubernetes.md), and fits
# on one node with 2 CPUs. While `npm start` is running, changes to this file apply on save.
# All fields, defaults and units: crds/rheacluster.yaml. Larger examples: examples/kubernetes/.
apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata:
  name: demo
spec:
  pd:
    replicas: 1 # the placement driver: tracks regions and moves them between stores
  stores:
    replicas: 3 # try 5, then 3 again
  regions:
    replicas: 3 # peers per region, each on a different store
