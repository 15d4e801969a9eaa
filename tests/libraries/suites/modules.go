// Package suites fixes the versions of the published Go packages whose own tests TestSuites explores. It is a module of
// its own, so that they can have an older client of etcd. package-lock.json does the same for npm.
package suites

import (
	_ "github.com/coredns/coredns/plugin/etcd"
	_ "github.com/go-kit/kit/sd/etcdv3"
	_ "github.com/kvtools/etcdv3"
	_ "go.gazette.dev/core/keyspace"
	_ "vitess.io/vitess/go/vt/topo/etcd2topo"
)
