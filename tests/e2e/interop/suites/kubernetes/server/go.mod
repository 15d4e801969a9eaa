// This module replaces etcd's server in the tests of Kubernetes. The versions of its dependencies come from ../go.mod.
module go.etcd.io/etcd/server/v3

go 1.26.0
