apiVersion: rheakv.io/v1alpha1
kind: RheaData
metadata:
  name: config
spec:
  clusterName: demo
  clusterNamespace: rhea
  prefix: billing/config/
  data:
    currency: EUR
  sources:
    - configMapRef: { name: prices }
      prefix: prices/
