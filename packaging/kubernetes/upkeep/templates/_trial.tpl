{{/*
The volumes of the members that the trial can mount, too, as JSON. A Secret or a ConfigMap may come with the same
upgrade, and other volumes may be bound to a member. hidden has the paths of the mounts that the trial lacks.
*/}}
{{- define "upkeep.trialVolumes" -}}
{{- $volumes := .Values.extraVolumes | default list -}}
{{- $mounts := .Values.extraVolumeMounts | default list -}}
{{- range $side := list "client" "peer" -}}
{{- with (include "upkeep.tls" (list $ $side) | fromYaml).secret -}}
{{- $name := printf "%s-tls" $side -}}
{{- $volumes = append $volumes (dict "name" $name "secret" (dict "secretName" .)) -}}
{{- $mounts = append $mounts (dict "name" $name "mountPath" (printf "/etc/upkeep/%s" $side) "readOnly" true) -}}
{{- end -}}
{{- end -}}
{{- $result := dict "volumes" list "mounts" list "hidden" list -}}
{{- $present := dict -}}
{{- range $volumes -}}
{{- $secret := and .secret (include "upkeep.exists" (list $ "Secret" .secret.secretName)) -}}
{{- $configMap := and .configMap (include "upkeep.exists" (list $ "ConfigMap" .configMap.name)) -}}
{{- if or $secret $configMap -}}
{{- $_ := set $present .name true -}}
{{- $_ := set $result "volumes" (append $result.volumes .) -}}
{{- end -}}
{{- end -}}
{{- range $mounts -}}
{{- if hasKey $present .name -}}
{{- $_ := set $result "mounts" (append $result.mounts .) -}}
{{- else -}}
{{- $_ := set $result "hidden" (append $result.hidden .mountPath) -}}
{{- end -}}
{{- end -}}
{{- toJson $result -}}
{{- end -}}

{{/* Not empty if settings depend on something that the trial cannot see. The arguments: root, env, hidden paths. */}}
{{- define "upkeep.indirect" -}}
{{- $v := (first .).Values -}}
{{- $hidden := last . -}}
{{- if or $v.extraEnvVarsCM $v.extraEnvVarsSecret }}true{{ end -}}
{{- range $v.extraEnvVars -}}
{{- if .valueFrom }}true{{ end -}}
{{- end -}}
{{- range $variable := index . 1 -}}
{{- /* A config file and a file of users name other files, which may be anywhere. */ -}}
{{- if and $hidden (has .name (list "ETCD_CONFIG_FILE" "UPKEEP_USERS_FILE")) }}true{{ end -}}
{{- if regexMatch "^(ETCD|UPKEEP)_(.*_FILE|AUTH_TOKEN)$" .name -}}
{{- range concat $hidden (list "/var/lib/upkeep" "/etc/upkeep/users" "/backups" "/snapshot") -}}
{{- if contains (trimSuffix "/" .) (toString $variable.value) }}true{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
