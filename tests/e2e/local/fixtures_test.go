package local

import "testing"

func TestFixtures(t *testing.T) {
	d := newDeveloper(t)
	const start = "upkeep local start --members 1 --base-port $port "
	d.run(start + "; ctl put k monday; upkeep local snapshot monday")
	d.run("ctl put k file; upkeep local snapshot list", "(?m)^monday$")

	// Commands in a subdirectory find the cluster, and paths are relative to the subdirectory.
	d.run("mkdir -p src/other/.git; cd src; upkeep local snapshot ./fixture.db; upkeep local logs", "ready to serve")
	d.exits(1, "cd src/other; upkeep local status", "no cluster is running in upkeep-local")
	d.exits(1, "cd src; upkeep local status --data-dir upkeep-local", "no cluster is running in upkeep-local")
	d.run("cd src; upkeep local stop", "the cluster has stopped")

	d.run(start+"--fresh --from monday; ctl get k; upkeep local stop", "k\nmonday")
	d.run("upkeepctl snapshot restore src/fixture.db --data-dir restored")
	d.run(start+"--fresh --from restored; ctl get k; upkeep local snapshot list", "k\nfile", "monday")
}

func TestCommandsUseThePasswordOfTheClient(t *testing.T) {
	d := newDeveloper(t)
	d.run("upkeep local start --members 1 --base-port $port -- --bcrypt-cost=4")
	d.run("ctl user add root:p:w; ctl user grant-role root root; ctl auth enable")
	d.exits(1, "ETCDCTL_USER=root:wrong upkeep local snapshot", "set ETCDCTL_USER=root:PASSWORD")
	d.run("ETCDCTL_USER=root:p:w upkeep local snapshot; upkeep local stop; upkeep local start", "has saved")
	d.run("ETCDCTL_USER=root ETCDCTL_PASSWORD=p:w upkeep local snapshot; upkeep local stop", "has saved")
	d.run(`printf '%s\n' 'export ETCDCTL_USER=root:p:w' snapshot quit | upkeep local`, "has saved")
}
