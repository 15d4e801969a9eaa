package local

import (
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestDatabaseWithoutLog checks that an empty cluster never replaces members that still have a database.
func TestDatabaseWithoutLog(t *testing.T) {
	d := newDeveloper(t)
	const start = "upkeep local start --members 1 --base-port $port"
	d.run(start + "; ctl put k v; upkeep local stop; rm -r upkeep-local/m1/member/wal")
	for _, flags := range []string{"--members 2", "-- --force-new-cluster"} {
		d.exits(1, "upkeep local start "+flags, "the cluster is unchanged", "db has no log")
	}
	d.run("cp upkeep-local/m1/member/snap/db .; "+start+" --fresh --from db; ctl get k", "db has no hash", "k\nv")
}

// TestLearnerIsNoWitness loses the only voter, after a write that the learner has missed.
func TestLearnerIsNoWitness(t *testing.T) {
	d := newDeveloper(t)
	d.run(`upkeep local start --members 1 --base-port $port; upkeep local add learner; upkeep local kill 2
		ctl put k v; upkeep local stop; mv upkeep-local/m1 .`)
	d.exits(1, "upkeep local start --members 1", "unchanged: only 0 of 1 voters have data")
	d.run("mv m1 upkeep-local; rm -r upkeep-local/m2; upkeep local start --members 1; ctl get k", "k\nv")
}

func TestBackupsOutlastTheMembers(t *testing.T) {
	d := newDeveloper(t)
	const flags = ` --members 1 --base-port $port -- --upkeep-backup-to="$PWD/backups" --upkeep-settle=1s`
	d.run("upkeep local start" + flags + "; ctl put a 1")
	d.eventually("ctl backup run")
	d.exits(1, "upkeep local stop; upkeep local start --fresh"+flags, "has backups of an earlier cluster")
	d.run("upkeep local start --tls; ctl put b 2")
	d.eventually("ctl backup run")
	d.run("upkeep local exec --virtual --from backups -- upkeepctl get a c", "a\n1\nb\n2")
}

func TestClusterReturnsToItsPorts(t *testing.T) {
	d := newDeveloper(t)
	output := d.run(`upkeep local start --members 1 --base-port $port; upkeep local stop
		for key in a b; do
			upkeep local exec --virtual --members 1 --base-port $port -- \
				upkeep local exec --data-dir upkeep-local -- upkeepctl put $key v
		done
		upkeep local start; upkeepctl --endpoints 127.0.0.1:$port get a c`, "a\nv\nb\nv")
	if moves := strings.Count(output, "new members continue"); moves != 2 {
		t.Errorf("the cluster has moved %d times:\n%s", moves, output)
	}
}

// TestMemberBecomesEtcd begins with a defragmentation, whose log entries etcd cannot read.
func TestMemberBecomesEtcd(t *testing.T) {
	for _, name := range []string{"etcd", "etcd-3.5"} {
		t.Run(name, func(t *testing.T) {
			d := newDeveloper(t)
			d.environ = append(d.environ, "etcd="+proc.Peer(t, name))
			d.run("upkeep local start --base-port $port; ctl put a 1; ctl defrag; upkeep local stop")
			d.exits(1, "upkeep local start --etcd 2=true", "unchanged", "does not report etcd")
			d.run(`upkeep local start --etcd 2="$etcd"; ctl defrag; ctl put b 2
				upkeepctl --endpoints 127.0.0.1:$((port + 10)) get a c`, "a\n1\nb\n2")
		})
	}
}
