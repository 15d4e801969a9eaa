apiVersion: v2
name: etcd
description: A plain StatefulSet of etcd. Its names, labels, user and volumes are those that Bitnami's chart uses.
version: 1.0.0
