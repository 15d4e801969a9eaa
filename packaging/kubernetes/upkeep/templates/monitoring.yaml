{{- with .Values.metrics -}}
{{- if .podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "upkeep.metadata" (list $ "" .podMonitor.additionalLabels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "upkeep.selector" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
{{- end }}
{{- if .prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "upkeep.metadata" (list $ "" .prometheusRule.additionalLabels) | nindent 2 }}
spec:
  {{- $.Files.Get "monitoring/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if .dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "upkeep.metadata" (list $ "-dashboard" .dashboard.additionalLabels) | nindent 2 }}
data:
  upkeep.json: {{ $.Files.Get "monitoring/dashboard.json" | toJson }}
{{- end }}
{{- end }}
