# The defaults of the 0.1.0 chart, which `helm upgrade --reuse-values` uses in place of the current ones.
image:
  registry: ""
  repository: rhea
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []
defaultImage: ""
watchNamespaces: []
replicas: 1
workers: 4
logLevel: info
resources:
  requests:
    cpu: 50m
    memory: 128Mi
  limits:
    memory: 512Mi
fullnameOverride: ""
commonLabels: {}
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
terminationGracePeriodSeconds: 30
serviceAccount:
  create: true
  name: ""
  annotations: {}
rbac:
  create: true
  aggregateToDefaultRoles: true
crds:
  install: true
  keep: true
podDisruptionBudget:
  enabled: true
networkPolicy:
  enabled: true
  metricsNamespaceLabels: {}
metrics:
  service:
    enabled: true
    annotations: {}
  serviceMonitor:
    enabled: false
    labels: {}
    interval: 30s
  podMonitor:
    enabled: false
    labels: {}
    interval: 30s
  prometheusRule:
    enabled: false
    labels: {}
  dashboard:
    enabled: false
    namespace: ""
    labels: {}
    annotations: {}
