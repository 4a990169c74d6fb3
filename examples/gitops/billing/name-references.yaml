# Makes kustomize put the generated names into each RheaData, so that one commit is one generation.
nameReference:
  - kind: ConfigMap
    fieldSpecs:
      - { kind: RheaData, path: spec/sources/configMapRef/name }
  - kind: Secret
    fieldSpecs:
      - { kind: RheaData, path: spec/sources/secretRef/name }
