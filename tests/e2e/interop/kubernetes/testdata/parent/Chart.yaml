apiVersion: v2
name: parent
version: 1.0.0
dependencies:
  - name: upkeep
    alias: etcd
    version: "*"
    condition: etcd.enabled
