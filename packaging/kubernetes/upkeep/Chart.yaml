apiVersion: v2
name: upkeep
description: A replicated key-value store with etcd's API that maintains itself, without an operator
version: 0.14.0
appVersion: 0.14.0
kubeVersion: ">=1.30.0-0"
home: https://github.com/upkeep-kv/upkeep
keywords: [etcd, key-value, raft]
annotations:
  licenses: Apache-2.0
