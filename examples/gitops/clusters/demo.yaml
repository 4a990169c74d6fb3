# A cluster as stored in git. The operator applies defaults on read and never writes to spec, so there is no drift to ignore.
apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata:
  name: demo
  # Keeps the cluster when this file, the Application or the Kustomization is deleted.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  stores:
    replicas: 3
