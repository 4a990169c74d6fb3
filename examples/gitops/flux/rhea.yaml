# A HelmRelease for the operator, and Kustomizations for the clusters and a team. Substitute your own repository and registry.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: rhea
  namespace: flux-system
spec:
  interval: 5m
  url: https://git.example/platform/rhea.git
  ref: { branch: main }
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: rhea
  namespace: flux-system
spec:
  interval: 10m
  releaseName: rhea
  targetNamespace: rhea-system
  install: { createNamespace: true }
  chart:
    spec:
      chart: charts/rhea
      sourceRef: { kind: GitRepository, name: rhea }
      reconcileStrategy: Revision
  values:
    image:
      registry: registry.example/team
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: rhea-clusters
  namespace: flux-system
spec:
  interval: 1m # how soon a deleted namespace comes back
  path: examples/gitops/flux/clusters
  sourceRef: { kind: GitRepository, name: rhea }
  postBuild:
    substituteFrom: [{ kind: Secret, name: demo-credentials }]
  prune: false # removing a file by mistake deletes no cluster
  wait: true
  timeout: 2m # Flux applies nothing while it waits
  # Optional: without these expressions, Flux waits for a suspended cluster to resume.
  healthCheckExprs:
    - apiVersion: rheakv.io/v1alpha1
      kind: RheaCluster
      inProgress: "!has(status.conditions) || status.observedGeneration != metadata.generation"
      failed: "status.conditions.exists(c, c.type == 'Stalled' && c.status == 'True')"
      current: "status.conditions.exists(c, c.type == 'Ready' && (c.status == 'True' || c.reason == 'Suspended'))"
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: billing
  namespace: flux-system
spec:
  interval: 1m
  path: examples/gitops/billing
  sourceRef: { kind: GitRepository, name: rhea }
  dependsOn: [{ name: rhea-clusters }]
  prune: true # removes old ConfigMaps; a pruned RheaData keeps its keys
  wait: true
  timeout: 2m
