{{/*
The number of replicas. After `kubectl scale`, the StatefulSet keeps its size until replicaCount changes. Otherwise, Helm 4 would refuse the upgrade,
and Helm 3 would remove pods during a rolling update.
*/}}
{{- define "upkeep.replicas" -}}
{{- $installed := include "upkeep.installed" . | fromJson -}}
{{- $wanted := int .Values.replicaCount | toString -}}
{{- if eq (dig "metadata" "annotations" "upkeep/replica-count" "" $installed) $wanted -}}
{{- int $installed.spec.replicas -}}
{{- else -}}
{{- $wanted -}}
{{- end -}}
{{- end -}}

{{/* A quantity such as 1.5Gi in bytes. The API server may store it with another unit. */}}
{{- define "upkeep.bytes" -}}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 -}}
{{- $text := include "upkeep.text" . -}}
{{- $unit := regexFind "[A-Za-z]*$" $text -}}
{{- mulf (trimSuffix $unit $text | float64) (get $units $unit | float64) | printf "%.0f" -}}
{{- end -}}

{{/* Refuses changes of the volumes, which Kubernetes does not allow in a StatefulSet. Its own error names neither the value nor a remedy. */}}
{{- define "upkeep.checkVolumes" -}}
{{- $p := .Values.persistence -}}
{{- $name := include "upkeep.fullname" . -}}
{{- $kubectl := printf "kubectl --namespace %s" .Release.Namespace -}}
{{- with (include "upkeep.installed" . | fromJson).spec -}}
{{- $orphan := printf "  %s delete statefulset %s --cascade=orphan\nThe pods continue to run. Then repeat this upgrade with replicaCount %d." $kubectl $name (int .replicas) -}}
{{- $claim := .volumeClaimTemplates | default list | first -}}
{{- if ne (empty $claim) (empty $p.enabled) -}}
{{- fail "persistence.enabled cannot change after the installation: start a new cluster from a backup, as docs/kubernetes.md describes" -}}
{{- end -}}
{{- with $claim -}}
{{- $size := include "upkeep.text" $p.size -}}
{{- $before := .spec.resources.requests.storage -}}
{{- $growth := subf (include "upkeep.bytes" $size) (include "upkeep.bytes" $before) -}}
{{- $class := coalesce $p.storageClass ($.Values.global).storageClass ($.Values.global).defaultStorageClass "" | default "" -}}
{{- if gt $growth 0.0 -}}
{{- $selector := printf "app.kubernetes.io/name=%s,app.kubernetes.io/instance=%s" (default $.Chart.Name $.Values.nameOverride) $.Release.Name -}}
{{- $patch := printf `%s get pvc --selector %s --output name | xargs %[1]s patch --patch '{"spec": {"resources": {"requests": {"storage": %[3]q}}}}'` $kubectl $selector $size -}}
{{- fail (printf "persistence.size changes from %s to %s, but a StatefulSet cannot grow its volumes. Run:\n  %s\n%s" $before $size $patch $orphan) -}}
{{- else if lt $growth 0.0 -}}
{{- fail (printf "persistence.size changes from %s to %s, but volumes cannot shrink. To use this size for new volumes only, run:\n%s" $before $size $orphan) -}}
{{- else if or (ne (toJson .spec.accessModes) (toJson $p.accessModes)) (ne $class (ternary (default "-" .spec.storageClassName) "" (hasKey .spec "storageClassName"))) -}}
{{- fail (printf "persistence.storageClass and persistence.accessModes cannot change for existing volumes. To use them for new volumes only, run:\n%s" $orphan) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Refuses an upgrade that would cut off the clients of a cluster that has served every pod. */}}
{{- define "upkeep.checkClients" -}}
{{- $service := include "upkeep.installedService" . | fromJson -}}
{{- $wasClosed := dig "metadata" "annotations" "upkeep/clients" "" $service -}}
{{- if and $service (not $wasClosed) (include "upkeep.closed" .) -}}
{{- fail (print "after this upgrade, a cluster without users would serve only its own pods: set auth.rbac.create "
  "to true and give the clients passwords, or to false to admit every pod") -}}
{{- end -}}
{{- end -}}

{{/* The parts of a container that the trial covers, as JSON. The API server omits an empty value. */}}
{{- define "upkeep.tried" -}}
{{- $parts := list .image -}}
{{- range .env -}}
{{- $parts = append $parts (list .name (default "" .value)) -}}
{{- end -}}
{{- toJson $parts -}}
{{- end -}}
