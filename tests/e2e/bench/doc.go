// Bench compares two servers on the same machine, with the same client and the same requests:
//
//	go run ./tests/e2e/bench --upkeep bin/upkeep --etcd bin/peer/etcd --rows put,get --rounds 5
//
// Each server is given by a command line that accepts etcd's flags. The servers take turns in going first, so that
// neither always benefits from a warm disk. The table shows the medians of all rounds and their ratio. These are the
// rows:
//
//	put          puts of 256 B values in a closed loop, for each of --clients and --members
//	txn          transactions of a compare, a put and a get, for each of --clients and --members
//	get          linearizable and serializable reads of one key, for each of --clients and --members
//	range        reads of 10,000 keys, for each of --clients and --members
//	single       puts of one client of the leader and of a follower, with the wake-ups of the threads of all three members
//	stages       the processor time of each stage of a put, from a CPU profile
//	mixed        puts and gets on three members, one or two of which run the second server, compared with three members of
//	             the first; only on request
//	kubernetes   the load of a Kubernetes control plane; see kubernetes.go
//	watch        the delivery of events to --watchers, and its cost for the server
//	crowd        the delivery of events over --crowd connections, with ten watchers and ten leases for each
//	memory       memory of three members at rest, and the peak of one under Kubernetes and maintenance; see memory.go
//	restart      memory, and time from the start to the first read, with --keys keys
//	local        time from the start of upkeep local with three processes to the first put, with new and with existing data
//	hash         requests at a fixed rate while HashKV is computed for a store of --size
//	snapshot     requests at a fixed rate while a client saves a snapshot
//	backup       requests at a fixed rate during a backup and its verification by a restore
//	inspect      requests at a fixed rate while the space is computed by prefix, which etcd does not support
//	compaction   requests at a fixed rate while --revisions old revisions are compacted
//	defrag       requests at a fixed rate during a defragmentation
//	disk         snapshot save, snapshot restore and defragmentation on an idle member, beside a synced copy of as many bytes
//	waits        the longest wait of a put during a defragmentation, with and without the standstills of the machine
//	growth       the growth of the file by a compaction of uneven data
//	modest       maintenance of uneven data under a light load, also with slow syncs and beside busy loops
//	console      requests at a fixed rate while a view of the console is open in a browser, on a member with --keys keys
//	cycle        three members are defragmented one after another; leadership moves before the leader's turn
//	return       a member that was down while --missed of data was written catches up over a slow link
//	tests        typical tests of a program that uses a cluster, for example after the leader was killed; Upkeep runs in
//	             virtual time
//	defrag-large defrag with a store of --large-size; only on request
//	scale        the metrics that grow with the number of keys, as a table and as a --chart; only on request
//	large        the second server with very large --stores, whose files bench creates without a server; only on request
//	overload     clients that send more requests than three members can handle, see tests/overload; only on request
//
// The requests at a fixed rate are puts, gets and watches. The cycle, return and defrag-large rows send them too. The
// latency of such a request counts from the time when it was due, not from the time when it was sent. A stall therefore
// counts for every request that it delayed. A second table compares these latencies with the targets, and with the
// latencies of the same load right before the maintenance. It also contains the longest sync on the same disk while the
// servers had no work to do, because some disks stand still from time to time.
package main
