# Survives the loss of a zone or of two stores at once. Spreads across zones first, then nodes. Adjust the sizes, StorageClass,
# image, namespace labels and bucket; the rest can stay as is.
# The anti-affinities keep cluster-autoscaler and Karpenter from packing members. They name the cluster, and need a node
# for each store, and one more during a replacement.
apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata:
  name: production
  # Argo CD and Flux keep the cluster if this file leaves git. Annotate its Namespace likewise.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  image: registry.example/team/rhea:0.7.0
  imagePullSecrets:
    - name: registry
  pd:
    replicas: 3
    storage: { size: 10Gi, className: fast }
    resources:
      requests: { cpu: 500m, memory: 512Mi }
      limits: { memory: 1Gi }
    podTemplate:
      spec:
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { rheakv.io/cluster: production, app.kubernetes.io/component: pd }
  stores:
    replicas: 6 # only the start
    autoscale: { minReplicas: 6, maxReplicas: 12 }
    storage: { size: 200Gi, className: fast }
    logStorage: { size: 20Gi, className: fast } # a separate disk, so log and data I/O do not block each other
    resources:
      requests: { cpu: "2", memory: 4Gi }
      limits: { memory: 8Gi }
    podTemplate:
      spec:
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { rheakv.io/cluster: production, app.kubernetes.io/component: store }
  regions:
    replicas: 5
  failover:
    deadAfterSeconds: 300
    maxReplacements: 2
  networkPolicy:
    clientNamespaceSelector:
      matchLabels: { rhea-clients: "true" }
    metricsNamespaceSelector:
      matchLabels: { kubernetes.io/metadata.name: monitoring }
  backup:
    destination:
      s3:
        url: s3://backups/production
        endpoint: https://s3.example.com
        credentialsSecret: production-bucket # with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
      encryptionKeySecret: production-backup-key # keep a copy elsewhere: no backup can be restored without it
  restoreFrom:
    ifExists: true # starts empty the first time, and from the newest backup after a loss
