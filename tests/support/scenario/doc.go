// Package scenario plays scripts on Upkeep and on etcd. A script has prose, the lines that a user would type, and
// their expected output:
//
//	# A compaction survives a restart.
//
//	upkeep local --members=3 -- --quota-backend-bytes=4194304
//
//	etcdctl put k v [times=3]
//	----
//	revision 4
//
//	compact
//	restart 2
//
//	etcdctl get k --rev=2 --endpoints=$url2
//	----
//	error: etcdserver: mvcc: required revision has been compacted
//
// A line without an expected output must succeed. [Test] plays a file on a [Stage], which says whether the members are
// virtual, or processes of Upkeep or etcd. With the flag -rewrite, it fills in the output below each "----".
//
// # Lines
//
// The first line starts the cluster. Each further line is one of these:
//
//   - A command of `upkeep local`, such as `kill 2` or `advance 1h`. As in the labs, `start` and `restart` also take
//     flags for the member.
//   - A command line of etcdctl or etcdutl. It goes to m1 unless it has --endpoints. For put, get and del, the output
//     also shows the revisions, which etcdctl leaves out.
//   - A probe, which sees what no command shows. Probes exist only in tests.
//
// A line may end with `| grep PATTERN` or `| sort`. Single quotes keep words together, and a backslash continues a
// line. $url2, $peer2 and $id2 stand for the URLs and the ID of m2, $tmp for a temporary directory, and $64KB or $100B
// for a value of that size.
//
// # Probes
//
// A probe is written as `probe [MEMBER] [json] [briefly] NAME ARGUMENTS`. It goes to m1 unless it names a member. Each
// call has a new connection, and is never repeated. A test can add probes of its own to these:
//
//	KV/Put key:"k"             makes any call of the API; the request is in the text format of protobuf
//	open NAME METHOD REQUEST   makes a call, shows its first response, and leaves it open
//	send NAME REQUEST          sends a further request on an open call
//	receive NAME [EVENTS]      shows the next response of a watch, or the sizes of those with the next events
//	events NAME COUNT          shows the next events of a watch
//	await NAME                 shows the output of a line that runs in the background
//	close NAME                 ends an open call, or a line that runs in the background
//	page PATH                  gets a page such as /metrics
//	hashes                     compares the histories of the running members
//
// # Assertions
//
// In an expected output, … matches any text within a line, and {a|b} either text. A size such as ~900 KiB is
// approximate. Options follow a line in brackets:
//
//	eventually        repeats the line until it has the expected output
//	times=N           repeats the line N times, unless it fails; $i counts from 0
//	as=NAME           stores the ID of a new lease, or the field that `show` selects, in $NAME
//	background=NAME   continues with the next line at once; with `times`, after the first repetition
//	show=FIELD        shows a field of the response of a call, such as header.revision; a list stands for its
//	                  first element
//	token=TOKEN       sends a token with the calls of a probe
//	upkeep-only       skips the line on etcd; on the first line, it skips the script
//	differs           expects lines that begin with "upkeep: " of Upkeep, and those with "etcd: " of etcd
//
// Upkeep with --like=etcd counts as etcd for `differs`. The last two options need a comment with the reason directly
// above their line. The lines between `repeat` and `end` are played again until all have their expected output.
//
// No result may depend on the load of the machine. So a probe waits for minutes for an answer, but only for a moment if
// the script expects "error: no answer". The load cannot cause an answer that is not expected.
//
// # Adding a script on maintenance
//
// Write its commands without their output. `go test ./tests/virtual/maintenance -run TestUpkeep -rewrite` fills in the
// output, and -run TestEtcd runs the script with etcd. If the results differ, add "differs" to the command, and the
// reason in the next line. The script then contains both results.
//
// At the end of such a script, no tasks may have overlapped, no member may have stopped by itself, and the hashes and
// the files must be right.
package scenario
