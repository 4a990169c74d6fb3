apiVersion: v1
kind: Namespace
metadata:
  name: billing
  # Pruning the namespace would revoke the keyspace's certificates.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
