# Chart values. values.schema.json rejects unknown keys.

# Operator image. Also the default image for clusters.
image:
  # Registry host and optional path, such as registry.example:5000/mirror. If empty, the nodes resolve the image name themselves.
  # Leave it empty for an image preloaded on the nodes.
  registry: ""
  repository: rhea
  # Defaults to the chart's appVersion.
  tag: ""
  # sha256:... Overrides the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of Secrets in the release namespace. Each RheaCluster sets its own in spec.imagePullSecrets.
  pullSecrets: []

# Full image reference for clusters that set neither version nor image. Defaults to the operator's image.
defaultImage: ""

# Namespaces to watch for RheaClusters; empty means all. If set, the operator can only read and write in these namespaces.
watchNamespaces: []

# Number of operator replicas. One leads; a standby takes over if it fails.
replicas: 1
# Number of clusters to reconcile concurrently.
workers: 4
# error, warn, info or debug.
logLevel: info

resources:
  requests:
    cpu: 50m
    memory: 128Mi
  limits:
    memory: 512Mi

# Name of the Deployment and related objects. Defaults to RELEASE-operator.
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
  # Defaults to the Deployment's name, or to "default" if create is false.
  name: ""
  annotations: {}

rbac:
  # Create the operator's roles and bindings.
  create: true
  # Give the built-in admin, edit and view roles access to RheaClusters.
  aggregateToDefaultRoles: true

crds:
  # Install and upgrade the CRDs with the chart.
  install: true
  # Keep the CRDs, and therefore all RheaClusters, on uninstall.
  keep: true

# Only applies with more than one replica.
podDisruptionBudget:
  enabled: true

# Allows ingress to the operator pod only on its probe and metrics port.
networkPolicy:
  enabled: true
  # Labels of the namespaces that may scrape metrics; empty means all. Network plugins allow probes, which come from the node.
  metricsNamespaceLabels: {}

metrics:
  # Service for the operator's metrics.
  service:
    enabled: true
    annotations: {}
  # The options below require the monitoring.coreos.com CRDs.
  serviceMonitor:
    enabled: false
    labels: {}
    interval: 30s
  # Scrapes the pods of all clusters.
  podMonitor:
    enabled: false
    labels: {}
    interval: 30s
  # Alerting rules.
  prometheusRule:
    enabled: false
    labels: {}
  # A ConfigMap with the Grafana dashboard, for Grafana's sidecar. It needs no CRDs.
  dashboard:
    enabled: false
    # Defaults to the release namespace.
    namespace: ""
    # What the sidecar looks for. Defaults to grafana_dashboard: "1".
    labels: {}
    annotations: {}
