//go:build imports

// Package imports keeps the suite and the modules that it needs in go.mod. It is never compiled.
package imports

import (
	_ "go.etcd.io/etcd/tests/v3/common"
	_ "go.etcd.io/etcd/tests/v3/e2e"
	_ "go.etcd.io/etcd/tests/v3/framework"
)
