// Package overload runs clients that request more than a cluster can deliver. Each of the three members has 1,024 file
// descriptors and 256 MiB of memory, or 1 GiB at full size. No scenario may end a member or cause an election. Each
// request must get a correct answer, or an error that states the reason.
//
//	go test ./tests/e2e/overload                                       # all scenarios, small
//	go test ./tests/e2e/overload -run 'TestOverload/64_clients' -v     # one of them, with its measurements
//	UPKEEP_TEST_SECONDS=0 go test ./tests/e2e/overload -timeout 30m    # full size
//
// With UPKEEP_OVERLOAD_PROGRAM=$PWD/bin/peer/etcd, the members run etcd. The row "overload" in the results of tests/e2e/bench
// compares both programs.
//
// The kernel enforces the memory limit if the test may create control groups, which usually requires root. Otherwise
// the members run with GOMEMLIMIT, and the test compares their peak memory with the limit.
package overload
