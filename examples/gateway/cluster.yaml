# The platform team's part: a cluster with the HTTP API, and a user for the team in the namespace billing.
apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata: { name: demo, namespace: rhea }
spec:
  stores: { replicas: 3 }
  gateway: {}
  audit: { enabled: true }
  users:
    - name: billing
      serviceAccounts: [{ namespace: billing, name: invoices }]
      grants: [{ prefix: billing/, access: write }]
  dataGrants: [{ namespace: billing, prefix: billing/ }]
