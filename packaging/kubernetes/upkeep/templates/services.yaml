# Gives each pod a name in DNS. Members must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "upkeep.metadata" (list . "-headless") | nindent 2 }}
  {{- if or (include "upkeep.closed" .) (include "upkeep.rbac" .) }}
  annotations:
    # No other pod is served without a password, so the next upgrade cannot cut one off.
    upkeep/clients: restricted
  {{- end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "upkeep.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
# Leads clients to the members that are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "upkeep.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "upkeep.selector" . | nindent 4 }}
  ports:
    - {name: client, port: {{ include "upkeep.clientPort" . }}, targetPort: client}
