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
  etcd: { enabled: true, allowedNamespaces: [billing] }
  # The Secrets demo-issuer and demo-bucket must come back with the namespace. See ../README.md.
  tls: { issuerSecret: demo-issuer }
  backup:
    destination:
      s3:
        url: s3://backups/demo
        endpoint: https://s3.example.com
        credentialsSecret: demo-bucket
  restoreFrom:
    ifExists: true # starts empty the first time, and from the newest backup after a loss
  # The billing team declares its configuration from its own namespace. Its application can only read it.
  dataGrants:
    - { namespace: billing, prefix: billing/config/ }
  users:
    - name: billing
      secretNamespaces: [billing]
      grants:
        - { prefix: billing/config/, access: read }
