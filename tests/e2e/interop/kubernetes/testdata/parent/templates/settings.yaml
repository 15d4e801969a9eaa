# The names on which the charts of APISIX and Milvus rely: the Service, each pod, and the Secret with the password.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  {{- $name := printf "%s-etcd" .Release.Name }}
  {{- $domain := printf "%s.svc.%s" .Release.Namespace .Values.etcd.clusterDomain }}
  hosts: {{ $name }}.{{ $domain }}{{ range until (int .Values.etcd.replicaCount) }} {{ $name }}-{{ . }}.{{ $name }}-headless.{{ $domain }}{{ end }}
  {{- if .Values.etcd.auth.rbac.create }}
  secret: {{ include "common.names.fullname" .Subcharts.etcd }}
  {{- end }}
