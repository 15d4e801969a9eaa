// Package models checks small models of Upkeep's own protocols. Raft is proven, but Upkeep adds protocols to it, and a random test rarely
// finds the one order of events that breaks a protocol. Spin tries all of them:
//
//	UPKEEP_TEST_SECONDS=0 go test ./tests/models -v -run TestModels/read_index
//
// Each .pml file is one model. Its heading names the code, the invariants, and what is simplified. The test checks the model in a small
// configuration, and in a larger one in the full run. Then it makes one deliberate mistake for each invariant, which
// Spin has to find. It skips a model that has not changed since it passed, unless UPKEEP_TEST_SECONDS is set.
//
//	read_index          a leader answers a request for a read index at once
//	lost_log            a member that has lost its log does not vote
//	founding            machines found a cluster and replace voters, while disks are lost
//	members             a cluster knows its members, despite reused addresses, copied disks, restores and forcing
//	log_dropped         entries are dropped only when no other member needs them, and every member catches up
//	plain_log           a member may change to etcd once etcd understands all logs
//	replaced_database   a rebuild or an online restore survives a crash at any step
//	given_up            a member with a full disk gives up its database only if the others have all of it
//
// Some models include raft.h, a model of raft. The constants at the top of a model set its size, and a larger model
// takes more time and memory: spin -DMEMBERS=4 -DTERMS=2 -search -bfs read_index.pml. If tcc is installed, the tests
// use it for short searches. With -v, they print all counterexamples; docs/course.md shows how to read one.
//
// # What the models exclude
//
// members.pml checks the four rules in server/cluster/lineage, and the tests show that each is needed. This
// model and lost_log.pml exclude some orders of events, in which a cluster can lose writes. docs/recovery.md
// warns operators of them; update it when you change the models. members.pml also leaves out
// the step in which a member that was left behind joins the cluster that --force-new-cluster has created.
//
// # Recordings
//
// A [Recorder] records the steps of real members. The tests of several packages replay such recordings on the models, so that the code and the
// models cannot drift apart. NAME_recording.pml includes a model, and connects the recorded events to its steps.
//
//   - read_index must allow the votes, appends, acknowledgements and read indexes, and who leads, writes, commits and applies which entries. In
//     TestRecordings in tests/simulation, links fail and members lose power. In TestRecordingFitsModel in raftnode, the leader is lost while reads
//     wait, and the next leader crashes.
//   - log_dropped must allow the entries that each member drops from memory and from its files, those that the leader considers needed, and
//     whether the leader sends entries from memory, entries from files, or its state. In TestDroppedLogFitsModel in raftnode, a member is away,
//     and meanwhile the leader changes or all members stop.
//   - lost_log must allow the steps of raft, the positions that members publish, the peers with which a member that lost its log exchanges
//     messages, and the moment at which it stops. In TestLostLog in tests/virtual/identity, a directory is emptied or replaced by an old copy.
//   - replaced_database must allow the entries in the member's log, in its database on disk and in memory, and those that are applied twice.
//     TestReplacedDatabaseFitsModel in tests/virtual/integrity has rebuilds, one with a power cut after the replacement, and an online restore.
//   - plain_log must allow the steps of raft, the entries that only Upkeep understands, their removal from each log, and the answer to the
//     client. In TestPlainLogFitsModel in tests/cluster, a client requests a plain log while others write. Then etcd takes over each directory,
//     but only in the model, because no etcd runs in virtual time.
//
// The models that include raft contain no disks, so their replays also check four rules. A member that starts again has all entries that were
// durable. A member acknowledges only durable entries. A leader commits an entry only if it is durable on a majority. A member applies only entries
// that are committed, and durable on itself.
//
// For example, remove r.raft.termCommitted from mayAnswer in raftnode. The tests for read_index then report that an
// event of the recording is impossible in the model. `go run ./tests/prove -only '^models:'` makes such mistakes in the
// code for other recorded protocols.
//
// Pre-votes, changes of the voters, the readmission of a member that lost its log, and the contents of entries are not checked. The models have no
// terms after 7 and no entries after 60, so only the first part of a simulation is replayed. No recordings are
// replayed on given_up, members and founding; the tests of server/cluster/joining run the code of the last two with
// random orders of events.
package models
