{{- /*
Kubernetes gives the new template to every pod that it replaces, and from 1.37 on, it replaces every pod that is not
ready. If the template cannot start, one restart therefore ends all members. So Helm tries the image and the settings in
a pod of its own first. There is no trial while no member is ready, because it could only delay the repair.
*/ -}}
{{- $v := .Values -}}
{{- $installed := include "upkeep.installed" . | fromJson -}}
{{- $old := dig "spec" "template" "spec" "containers" list $installed | first | default dict -}}
{{- $new := dict "image" (include "upkeep.image" .) "env" (include "upkeep.environment" . | fromYamlArray) -}}
{{- $changes := ne (include "upkeep.tried" $old) (include "upkeep.tried" $new) -}}
{{- if and $changes (eq (toString $old.name) "upkeep") (dig "status" "readyReplicas" 0 $installed) -}}
{{- /* The chart's own file of users changes only after the trial. */ -}}
{{- $env := list -}}
{{- range $new.env -}}
{{- if ne (toString .value) "/etc/upkeep/users/users.yaml" -}}
{{- $env = append $env . -}}
{{- end -}}
{{- end -}}
{{- $files := include "upkeep.trialVolumes" . | fromJson -}}
{{- $indirect := include "upkeep.indirect" (list . $env $files.hidden) -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ printf "trial-%s" (include "upkeep.fullname" .) | quote }}
  # The Services must not select this pod, and a sidecar would keep it from ending.
  labels:
    {{- $labels := omit (default dict $v.commonLabels) "app.kubernetes.io/name" "app.kubernetes.io/instance" }}
    {{- merge (dict "sidecar.istio.io/inject" "false") $labels | toYaml | nindent 4 }}
  annotations:
    linkerd.io/inject: disabled
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "upkeep.fullname" . | quote }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- if $v.podSecurityContext.enabled }}
  securityContext:
    {{- include "upkeep.securityContext" (list . $v.podSecurityContext) | nindent 4 }}
  {{- end }}
  {{- with include "upkeep.pullSecrets" . }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- range $key, $value := pick $v "nodeSelector" "tolerations" }}
  {{- toYaml (dict $key $value) | nindent 2 }}
  {{- end }}
  {{- with ($v.affinity).nodeAffinity }}
  affinity: {nodeAffinity: {{ toJson . }}}
  {{- end }}
  {{- if not $indirect }}
  volumes: {{ toJson $files.volumes }}
  {{- end }}
  containers:
    - name: upkeep
      image: {{ quote $new.image }}
      imagePullPolicy: {{ $v.image.pullPolicy }}
      {{- if $indirect }}
      args: [--version]
      {{- else }}
      args:
        - config
        {{- include "upkeep.arguments" . | nindent 8 }}
      env:
        {{- toYaml $env | nindent 8 }}
      volumeMounts: {{ toJson $files.mounts }}
      {{- end }}
      resources:
        requests: {cpu: 100m, memory: 128Mi}
        limits: {cpu: 100m, memory: 128Mi}
      {{- if $v.containerSecurityContext.enabled }}
      securityContext:
        {{- include "upkeep.securityContext" (list . $v.containerSecurityContext) | nindent 8 }}
      {{- end }}
{{- end -}}
