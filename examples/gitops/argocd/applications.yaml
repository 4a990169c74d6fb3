# Three Applications: the operator chart, a directory of clusters and a team. Substitute your own repository and registry.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: rhea-operator
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example/platform/rhea.git
    targetRevision: main
    path: charts/rhea
    helm:
      releaseName: rhea
      valuesObject:
        image:
          registry: registry.example/team
  destination:
    server: https://kubernetes.default.svc
    namespace: rhea-system
  syncPolicy:
    automated: { prune: true, selfHeal: true }
    syncOptions: [CreateNamespace=true]
---
# No ignoreDifferences needed: the operator never writes to spec, and the objects it creates are not in git.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: rhea-clusters
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example/platform/clusters.git
    targetRevision: main
    path: examples/gitops/clusters
  destination:
    server: https://kubernetes.default.svc
    namespace: rhea
  syncPolicy:
    automated: { selfHeal: true } # no prune: removing a file by mistake deletes no cluster
    syncOptions: [CreateNamespace=true]
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: billing
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example/teams/billing.git
    targetRevision: main
    path: examples/gitops/billing
  destination:
    server: https://kubernetes.default.svc
    namespace: billing
  syncPolicy:
    automated: { prune: true, selfHeal: true } # removes old ConfigMaps; a pruned RheaData keeps its keys
    # No PruneLast: a renamed RheaData is healthy only once the old one is pruned, which would wait for it to be healthy.
    syncOptions: [CreateNamespace=true]
