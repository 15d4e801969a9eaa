{{/* The StatefulSet that exists already, as JSON. It is empty at the first installation, and for tools that only render the chart. */}}
{{- define "upkeep.installed" -}}
{{- lookup "apps/v1" "StatefulSet" .Release.Namespace (include "upkeep.fullname" .) | toJson -}}
{{- end -}}

{{/* The same for the headless Service, which remains when an operator deletes the StatefulSet to replace it. */}}
{{- define "upkeep.installedService" -}}
{{- lookup "v1" "Service" .Release.Namespace (printf "%s-headless" (include "upkeep.fullname" .)) | toJson -}}
{{- end -}}

{{/* Not empty if an object exists already. The arguments are the root, the kind and the name. */}}
{{- define "upkeep.exists" -}}
{{- if lookup "v1" (index . 1) (first .).Release.Namespace (last .) }}true{{ end -}}
{{- end -}}
