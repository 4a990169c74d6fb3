apiVersion: v1
kind: Namespace
metadata:
  name: rhea
  # Pruning the namespace would delete the volumes.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
