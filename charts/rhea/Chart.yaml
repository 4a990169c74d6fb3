apiVersion: v2
name: rhea
description: Operator for Rhea, a strongly consistent, ordered key-value store. Includes the RheaCluster, RheaStore, RheaKeyspace, RheaData, RheaUser and RheaBackup CRDs.
type: application
version: 0.7.0
# Image tag to use unless image.tag or image.digest is set.
appVersion: "0.7.0"
# The CRD validation rules use quantities, which need 1.29.
kubeVersion: ">=1.29.0-0"
keywords: [key-value, raft, operator, database]
annotations:
  artifacthub.io/operator: "true"
  artifacthub.io/license: Apache-2.0
