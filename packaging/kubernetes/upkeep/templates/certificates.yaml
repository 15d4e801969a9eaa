{{- if .Values.tls.certManager.enabled -}}
{{- $name := include "upkeep.fullname" . -}}
{{- $suffix := printf "%s.svc.%s" .Release.Namespace .Values.clusterDomain -}}
{{- $issuer := .Values.tls.certManager.issuerRef -}}
{{- if not $issuer -}}
{{- $issuer = dict "name" (printf "%s-ca" $name) "kind" "Issuer" -}}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "upkeep.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "upkeep.metadata" (list . "-ca") | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $name }}-ca
  secretName: {{ $name }}-ca
  duration: 87600h
  # With a new key, members would refuse each other until all of them have new certificates.
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-self-signed, kind: Issuer}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "upkeep.metadata" (list . "-ca") | nindent 2 }}
spec:
  ca:
    secretName: {{ $name }}-ca
{{- end }}
{{- range $side := list "client" "peer" }}
{{- $tls := include "upkeep.tls" (list $ $side) | fromYaml }}
{{- if $tls.issued }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "upkeep.metadata" (list $ (printf "-%s" $side)) | nindent 2 }}
spec:
  secretName: {{ $tls.secret }}
  privateKey: {algorithm: ECDSA}
  usages: [digital signature, server auth, client auth]
  issuerRef:
    {{- toYaml $issuer | nindent 4 }}
  dnsNames:
    - "*.{{ $name }}-headless.{{ $suffix }}"
    {{- if eq $side "client" }}
    - {{ quote $name }}
    - {{ $name }}.{{ $.Release.Namespace }}
    - {{ $name }}.{{ $.Release.Namespace }}.svc
    - {{ $name }}.{{ $suffix }}
    - localhost
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
