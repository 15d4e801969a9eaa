// Package mixed runs members of etcd and of Upkeep in one cluster, and replaces one program by the other while clients
// write.
//
// # A worked example
//
// Three members of etcd 3.7 serve a writer. Each of them is stopped, and Upkeep is started with its data directory:
//
//	w := startWriter(t, c)
//	for _, m := range c.Members {
//		change(m, upkeep) // stop, start the other program with the same flags
//		w.check(m.Name)   // all histories are equal and have all acknowledged writes
//	}
//
// Members change back to etcd in the same way. This is possible because the members of Upkeep write only log entries
// that etcd understands (a plain log).
//
// Members of etcd may log only those warnings and errors that they also log in a cluster without Upkeep. These are
// recorded in testdata, by running the same steps with etcd instead of Upkeep:
//
//	go test ./tests/e2e/interop/mixed -parallel 1 -etcds
package mixed
