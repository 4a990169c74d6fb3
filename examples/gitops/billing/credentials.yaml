# The operator fills this Secret, and updates it after a renewal or a restore. The cluster must list this namespace.
apiVersion: v1
kind: Secret
metadata:
  name: demo-user-billing
  annotations:
    rheakv.io/copy-from: rhea/demo
