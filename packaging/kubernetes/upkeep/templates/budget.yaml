{{- if .Values.pdb.create -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "upkeep.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: {{ toJson .Values.pdb.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "upkeep.selector" . | nindent 6 }}
{{- end }}
