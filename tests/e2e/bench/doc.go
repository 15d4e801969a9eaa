// Bench compares two servers on the same machine, with the same client and the same requests:
//
//	go run ./tests/e2e/bench --upkeep bin/upkeep --etcd bin/peer/etcd --rows put,get --rounds 5
//
// Each server is given by a command line that accepts etcd's flags. The servers take turns in going first, so that
// neither always benefits from a warm disk. The table shows the medians of all rounds and their ratio. --help lists
// the rows, and docs/benchmarks.md has their results.
//
// During maintenance, clients send puts, gets and watches at a fixed rate. The
// latency of such a request counts from the time when it was due, not from the time when it was sent. A stall therefore
// counts for every request that it delayed. A second table compares these latencies with the targets, and with the
// latencies of the same load right before the maintenance. It also contains the longest sync on the same disk while the
// servers had no work to do, because some disks stand still from time to time.
package main
