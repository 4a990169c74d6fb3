{{- if and (include "rhea.enabled" .) .Values.crds.install }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- $metadata := include "rhea.metadata" (list $ $.Values.crds) | fromYaml }}
{{- if $.Values.crds.keep }}
{{- $annotations := $metadata.annotations | default dict }}
{{- $argo := "argocd.argoproj.io/sync-options" }}
{{- $_ := set $annotations $argo (list "Prune=false,Delete=false" (get $annotations $argo) | compact | join ",") }}
{{- $_ := set $annotations "kustomize.toolkit.fluxcd.io/prune" "disabled" }}
{{- $_ := set $annotations "helm.sh/resource-policy" "keep" }}
{{- $_ := set $metadata "annotations" $annotations }}
{{- end }}
{{- $_ := set $crd "metadata" (set $metadata "name" $crd.metadata.name) }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
