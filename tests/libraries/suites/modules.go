// Package suites fixes the versions of the published packages whose own tests TestSuites explores. It is a module of
// its own, so that they can have an older client of etcd.
package suites

import (
	_ "github.com/go-kit/kit/sd/etcdv3"
	_ "github.com/kvtools/etcdv3"
	_ "go.gazette.dev/core/allocator"
)
