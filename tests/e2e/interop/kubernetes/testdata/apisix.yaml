# The settings that the chart of APISIX passes to its etcd, with authentication switched on.
etcd:
  enabled: true
  replicaCount: 3
  image: {registry: docker.io, repository: bitnami/etcd, tag: latest}
  prefix: /apisix
  timeout: 30
  auth:
    rbac: {create: true, rootPassword: ""}
    tls: {enabled: false, existingSecret: "", certFilename: "", certKeyFilename: "", verify: true, sni: ""}
  containerSecurityContext: {enabled: false}
  service: {port: 2379}
  autoCompactionMode: periodic
  autoCompactionRetention: 1h
