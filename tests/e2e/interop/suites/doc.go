// Package suites runs the tests of other projects against Upkeep: the package common of etcd's tests, the tests of
// maintenance and recovery in its package e2e, and the storage tests of Kubernetes.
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
// Tests in e2e skip themselves if they need etcd's failpoints or its last release. To run other tests of that package,
// extend maintenanceAndRecovery. Many of them expect etcd's log lines or metrics.
package suites
