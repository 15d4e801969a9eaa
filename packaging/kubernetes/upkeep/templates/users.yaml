{{- if include "upkeep.rbac" . -}}
{{- $rbac := .Values.auth.rbac -}}
{{- $rootKey := default "etcd-root-password" $rbac.existingSecretPasswordKey -}}
{{- $users := dict "root" (dict "password-file" $rootKey) -}}
{{- $passwords := dict $rootKey $rbac.rootPassword -}}
{{- range $name, $user := $rbac.users -}}
{{- $key := printf "%s-password" $name -}}
{{- $_ := set $users $name (set (omit (default dict $user) "password") "password-file" $key) -}}
{{- $_ := set $passwords $key ($user).password -}}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "upkeep.metadata" (list . "-users") | nindent 2 }}
data:
  users.yaml: {{ toYaml $users | quote }}
{{- if not $rbac.existingSecret }}
{{- $before := (lookup "v1" "Secret" .Release.Namespace (include "upkeep.fullname" .)).data | default dict }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "upkeep.metadata" (list . "") | nindent 2 }}
data:
  {{- range $key, $password := $passwords }}
  {{ quote $key }}: {{ coalesce (include "upkeep.text" $password | b64enc) (get $before $key) (randAlphaNum 32 | b64enc) | quote }}
  {{- end }}
{{- end }}
{{- end }}
