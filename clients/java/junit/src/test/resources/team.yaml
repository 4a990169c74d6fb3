apiVersion: rheakv.io/v1alpha1
kind: RheaUser
metadata: { name: app }
spec:
  clusterName: demo
  clusterNamespace: rhea
  quota: 100Mi
---
apiVersion: rheakv.io/v1alpha1
kind: RheaUser
metadata: { name: reader }
spec:
  clusterName: demo
  clusterNamespace: rhea
  quota: 100Mi
  grants: [{ prefix: billing/, access: read }]
---
apiVersion: rheakv.io/v1alpha1
kind: RheaData
metadata: { name: config }
spec:
  clusterName: demo
  clusterNamespace: rhea
  prefix: billing/config/
  data: { currency: EUR }
