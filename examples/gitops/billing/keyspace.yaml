# For the team's etcd clients. Its Secrets are in the team's namespace, so they outlive the cluster's.
apiVersion: rheakv.io/v1alpha1
kind: RheaKeyspace
metadata:
  name: invoices
spec:
  clusterName: demo
  clusterNamespace: rhea
  tokenTTL: 15m # for password logins; if unset, tokens expire only when idle
