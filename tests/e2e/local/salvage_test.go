package local

import "testing"

// TestDatabaseWithoutLog checks that an empty cluster never replaces members that still have a database.
func TestDatabaseWithoutLog(t *testing.T) {
	d := newDeveloper(t)
	const start = "upkeep local start --members 1 --base-port $port"
	d.run(start + "; ctl put k v; upkeep local stop; rm -r upkeep-local/m1/member/wal")
	for _, flags := range []string{"--members 2", "-- --force-new-cluster"} {
		d.exits(1, "upkeep local start "+flags, "the cluster is unchanged", "db has no log")
	}
	d.run("cp upkeep-local/m1/member/snap/db .; "+start+" --fresh --from db; ctl get k", "k\nv")
}
