// Package suites runs the tests of other projects against Upkeep: the package common of etcd's tests, and the storage tests of Kubernetes.
//
//	make test-suites
//	make test-suites TESTFLAGS='-v -run TestSuites/common/TestAuthAlarm'
//
// The folders etcd and kubernetes are modules that name the versions of these suites, and make compiles the suites from there into bin/suites.
// etcd's tests start a program with the name etcd, which is a link to upkeep. The tests of Kubernetes embed etcd's server, so their module
// replaces it with kubernetes/server, which starts upkeep.
//
// The runner has the build tag suites, so that no other command compiles it. differences_test.go lists the tests that are expected to fail.
// A test of Kubernetes that fails without having started a server counts as skipped. Each test runs in its own network namespace, and the output
// of a failed one is stored in bin/suites. To see whether it also fails with etcd:
//
//	make peer test-suites TESTFLAGS='-run TestSuites/common/TestAuthAlarm -server ../../../../bin/peer/etcd'
//
// # The package e2e of etcd
//
// To run it by hand, make a writable copy of the module, remove the replace lines from its go.mod, and put etcdctl, etcdutl, and upkeep under the
// name etcd into a directory. Then run `go test -mod=mod -p 1 ./e2e -bin-dir=DIR`. Some of these tests expect etcd's log lines, its metrics, or
// another of the differences in docs/compatibility.md. In version 3.7.3, these fail: TestConnectionMultiplexing/ServerTLSAndNonTLS,
// TestV3MetricsSecure, TestV3MetricsInsecure, TestNoMetricsMissing, TestCurlV3MaintenanceDefragment, TestServerJsonLogging and
// TestBreakConsistentIndexNewerThanSnapshot. The list may be incomplete for the tests of versions, corruption, configuration, discovery, proxies
// and membership.
package suites
