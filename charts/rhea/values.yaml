# Chart values. values.schema.json rejects unknown keys.

# If false, the chart renders nothing. A parent chart can use it as `condition: rhea.enabled`.
# A parent's global.imageRegistry, global.priorityClassName and global.clusterDomain apply where the value here is empty.
# Its global.imagePullSecrets and global.commonLabels are added to those here.
enabled: true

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

# Added to image.pullSecrets. Each item is a name or {name: NAME}.
imagePullSecrets: []

# DNS domain of the Kubernetes cluster, for the names in certificates. Defaults to cluster.local.
clusterDomain: ""

# Full image reference for clusters that set neither version nor image. Defaults to the operator's image.
defaultImage: ""

# Namespaces to watch for RheaClusters; empty means all. If set, the operator can only read and write in these namespaces.
# Include the tenants' namespaces that hold RheaKeyspaces.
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
# Replaces "operator" in that name. The label app.kubernetes.io/name stays, because clusters' NetworkPolicies select it.
nameOverride: ""
# Defaults to the release namespace.
namespaceOverride: ""

# For every object of the chart.
commonLabels: {}
commonAnnotations: {}
deploymentLabels: {}
deploymentAnnotations: {}
podLabels: {}
podAnnotations: {}

# Both are merged over the restricted Pod Security profile. Set the IDs to null to let the platform assign them.
# On OpenShift, the default IDs are omitted automatically.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
containerSecurityContext: {}

# Appended to the operator's container and pod.
extraArgs: []
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
extraContainers: []
initContainers: []

# Timings and thresholds, such as periodSeconds.
startupProbe: {}
livenessProbe: {}
readinessProbe: {}

strategy: {}
revisionHistoryLimit: 3
# Defaults to preferring separate nodes. A constraint without a labelSelector selects the operator's pods.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
terminationGracePeriodSeconds: 30
runtimeClassName: ""
schedulerName: ""
dnsPolicy: ""
dnsConfig: {}
hostAliases: []
# If false, mount a token through extraVolumes and extraVolumeMounts.
automountServiceAccountToken: true

serviceAccount:
  create: true
  # Defaults to the Deployment's name, or to "default" if create is false.
  name: ""
  automountServiceAccountToken: true
  labels: {}
  annotations: {}

rbac:
  # Create the operator's roles and bindings.
  create: true
  # Give the built-in admin, edit and view roles access to RheaClusters.
  aggregateToDefaultRoles: true
  # The groups that may create CertificateSigningRequests, by which people log in as a RheaUser that lists them.
  loginGroups: ["system:authenticated"]

crds:
  # Install and upgrade the CRDs with the chart.
  install: true
  # Keep the CRDs, and therefore all RheaClusters, on uninstall and when Argo CD or Flux prunes.
  # Also keeps the ClusterRole and binding with which gateways review tokens.
  keep: true
  annotations: {}

# Only applies with more than one replica.
podDisruptionBudget:
  enabled: true

# Allows ingress to the operator pod only on its probe and metrics port. See docs/operating/network.md.
networkPolicy:
  enabled: true
  # Labels of the namespaces that may scrape metrics; empty means all. Network plugins allow probes, which come from the node.
  metricsNamespaceLabels: {}
  # For a namespace that denies egress by default: allows DNS, the API server and the clusters' pods, and nothing else.
  egress:
    enabled: false
    # The API server's addresses and ports behind its Service: kubectl -n default get endpointslice kubernetes
    # Empty means any address, and the ports 443, 6443, 8443 and 16443.
    apiServerCIDRs: []
    apiServerPorts: []
    # Further egress rules, as in a NetworkPolicy.
    extraRules: []

metrics:
  # Service for the operator's metrics.
  service:
    enabled: true
    labels: {}
    annotations: {}
    ipFamilyPolicy: ""
    ipFamilies: []
  # A Secret whose key "token" has the bearer token with which the operator serves the series that name tenants.
  # If it is empty, the ServiceMonitor comes with its own.
  tokenSecret: ""
  # The options below require the monitoring.coreos.com CRDs.
  serviceMonitor:
    enabled: false
    labels: {}
    annotations: {}
    interval: 30s
    scrapeTimeout: ""
    relabelings: []
    metricRelabelings: []
  # Scrapes the pods of all clusters.
  podMonitor:
    enabled: false
    labels: {}
    annotations: {}
    interval: 30s
    scrapeTimeout: ""
    relabelings: []
    metricRelabelings: []
  # Alerting rules.
  prometheusRule:
    enabled: false
    # Alerts fire when a certificate has less left. Keep it under a third of their validity.
    certificateExpiryHours: 168
    labels: {}
    annotations: {}
  # A ConfigMap with the Grafana dashboard, for Grafana's sidecar. It needs no CRDs.
  dashboard:
    enabled: false
    # Defaults to the release namespace.
    namespace: ""
    # What the sidecar looks for. Defaults to grafana_dashboard: "1".
    labels: {}
    annotations: {}
