apiVersion: rheakv.io/v1alpha1
kind: RheaUser
metadata: { name: app, namespace: billing }
spec: { clusterName: demo, clusterNamespace: rhea, qouta: 100Mi }
