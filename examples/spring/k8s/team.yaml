apiVersion: rheakv.io/v1alpha1
kind: RheaUser
metadata: { name: app, namespace: billing }
spec: { clusterName: demo, clusterNamespace: rhea, quota: 100Mi }
---
apiVersion: rheakv.io/v1alpha1
kind: RheaData
metadata: { name: config, namespace: billing }
spec:
  clusterName: demo
  clusterNamespace: rhea
  prefix: billing/config/
  driftPolicy: Report # lets rheactl and tests change these keys
  data:
    plan.cents: "100"
    plan.currency: EUR
    plan.work: 200ms
