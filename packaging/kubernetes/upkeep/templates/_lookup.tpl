{{/* The StatefulSet that exists already, as JSON. It is empty at the first installation, and for tools that only render the chart. */}}
{{- define "upkeep.installed" -}}
{{- lookup "apps/v1" "StatefulSet" .Release.Namespace (include "upkeep.fullname" .) | toJson -}}
{{- end -}}
