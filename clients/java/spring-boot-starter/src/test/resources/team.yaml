apiVersion: rheakv.io/v1alpha1
kind: RheaUser
metadata: { name: app, namespace: billing }
spec:
  clusterName: demo
  clusterNamespace: rhea
  quota: 100Mi
---
apiVersion: rheakv.io/v1alpha1
kind: RheaUser
metadata: { name: reader, namespace: billing }
spec:
  clusterName: demo
  clusterNamespace: rhea
  quota: 100Mi
  grants: [{ prefix: billing/, access: read }]
