# The platform's part, written once. Every namespace with the label gets the keys under NAMESPACE/.
apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata: { name: demo, namespace: rhea }
spec:
  stores: { replicas: 3 }
  gateway: {} # for the Go, Java and Python clients
  teams:
    namespaceSelector:
      matchLabels: { example.com/rhea: demo }
    maxQuota: 1Gi
