{{- if .Values.networkPolicy.enabled -}}
{{- $tunnel := ternary "" ", {port: 15008}" (empty .Values.networkPolicy.istioAmbient) -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "upkeep.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "upkeep.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2379}, {port: 2380}{{ $tunnel }}]
      from:
        - podSelector:
            matchLabels:
              {{- include "upkeep.selector" . | nindent 14 }}
    - ports: [{port: 2379}{{ $tunnel }}]
      {{- if not .Values.networkPolicy.allowExternal }}
      from:
        - podSelector:
            matchLabels:
              {{ include "upkeep.fullname" . }}-client: "true"
      {{- end }}
    - ports: [{port: 2381}]
    {{- with .Values.networkPolicy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- if $tunnel }}
---
# Istio's tunnel on port 15008 leads to every port of a pod, so the NetworkPolicy cannot keep the clients in the mesh from the port for members.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata:
  {{- include "upkeep.metadata" (list . "") | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "upkeep.selector" . | nindent 6 }}
  action: DENY
  rules:
    - from:
        - source:
            principals: ["*"]
            notPrincipals: [{{ printf "*/ns/%s/sa/%s" .Release.Namespace (include "upkeep.fullname" .) | quote }}]
      to:
        - operation:
            ports: ["2380"]
{{- end }}
{{- end }}
