{{- $name := include "upkeep.fullname" . | quote -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "upkeep.metadata" (list . "") | nindent 2 }}
  {{- with (.Values.serviceAccount).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
---
# The members read the number of replicas of their own StatefulSet. They also replace its pods if those cannot start and block a rolling update.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "upkeep.metadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets, statefulsets/scale]
    resourceNames: [{{ $name }}]
    verbs: [get]
  {{- /* A rule without names would apply to all pods. */}}
  {{- with include "upkeep.replicas" . | int | until }}
  - apiGroups: [""]
    resources: [pods]
    resourceNames:
      {{- range . }}
      - {{ printf "%s-%d" (include "upkeep.fullname" $) . | quote }}
      {{- end }}
    verbs: [get, delete]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "upkeep.metadata" (list . "") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
