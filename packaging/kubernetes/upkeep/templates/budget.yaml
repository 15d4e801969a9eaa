{{- if .Values.pdb.create -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "upkeep.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: {{ ternary 1 .Values.pdb.maxUnavailable (eq (include "upkeep.text" .Values.pdb.maxUnavailable) "") | toJson }}
  selector:
    matchLabels:
      {{- include "upkeep.selector" . | nindent 6 }}
{{- end }}
