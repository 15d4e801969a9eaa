{{/*
Not empty if the pods must leave their user and group IDs open, because OpenShift assigns them. A release whose pods OpenShift has accepted with
fixed IDs keeps them, because its files belong to that user.
*/}}
{{- define "upkeep.openshift" -}}
{{- $mode := (((.Values.global).compatibility).openshift).adaptSecurityContext | default "auto" | toString -}}
{{- if not (has $mode (list "auto" "force" "disabled")) -}}
{{- fail "global.compatibility.openshift.adaptSecurityContext must be auto, force or disabled" -}}
{{- else if eq $mode "force" -}}
true
{{- else if and (eq $mode "auto") (.Capabilities.APIVersions.Has "security.openshift.io/v1") -}}
{{- $installed := include "upkeep.installed" . | fromJson -}}
{{- $fixed := dig "spec" "template" "spec" "securityContext" "runAsUser" 0 $installed -}}
{{- $refused := and (dig "spec" "replicas" 0 $installed) (not (dig "status" "replicas" 0 $installed)) -}}
{{- if or (not $fixed) $refused }}true{{ end -}}
{{- end -}}
{{- end -}}

{{/* A security context as YAML. The argument is a list: the context of the chart, and the values of the security context. */}}
{{- define "upkeep.securityContext" -}}
{{- $context := omit (last .) "enabled" -}}
{{- if include "upkeep.openshift" (first .) -}}
{{- $context = omit $context "runAsUser" "runAsGroup" "fsGroup" -}}
{{- end -}}
{{- toYaml $context -}}
{{- end -}}
