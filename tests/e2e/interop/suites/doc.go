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
package suites
