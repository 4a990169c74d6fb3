{{- if and (include "rhea.enabled" .) .Values.crds.install }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- $metadata := include "rhea.keptMetadata" (list $ $.Values.crds) | fromYaml }}
{{- $_ := set $crd "metadata" (set $metadata "name" $crd.metadata.name) }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
