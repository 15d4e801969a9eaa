// Package local runs a whole cluster on this machine, with one process per member. It is for experiments, including
// experiments with failures:
//
//	$ upkeep local
//	m1 │ 10:04:05.123 ready to serve client requests
//	...
//	upkeep> kill 2
//	m2 was killed. Type 2 to start it again.
//	upkeep> 2
//
// The members are processes of this same program. They form the cluster by themselves, with --join. The goroutine of cluster.run owns
// all state. The other goroutines read the members' output, wait for processes to exit and probe their health. They only send events to
// that goroutine. Package engine executes the commands, and asks this package to start and signal processes (runner.go).
//
// With --virtual, the members run in this process and in virtual time, see package engine. With --json, another program
// controls the cluster instead of a user (json.go):
//
//	$ upkeep local --virtual --json
//	{"endpoints":["127.0.0.1:40001","127.0.0.1:40002","127.0.0.1:40003"],"control":"http://127.0.0.1:40004"}
//
//	$ curl -X POST 'http://127.0.0.1:40004/advance?by=2h'
//	{"message":"2h0m0s passed; it is 2026-01-02 12:04:05"}
//
// In all cases, the commands are those of package verbs.
package local
