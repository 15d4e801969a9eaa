package local

import (
	"strings"
	"testing"
)

func TestUpkeepctlUsesTheClusterOfItsProject(t *testing.T) {
	d := newDeveloper(t)
	d.run("upkeep local start --members 2 --tls --base-port $port; mkdir -p src/cart")
	d.run("cd src/cart; upkeepctl put k own; upkeepctl endpoint health 2>&1", "OK", "is healthy", "is healthy")
	d.run("ctl get k", "own")
	d.run(`ln -s "$(command -v upkeepctl)" etcdctl; ./etcdctl snapshot save saved.db`, "Snapshot saved")

	const chosen = `"nowhere" is not an endpoint`
	d.exits(1, "upkeepctl get k --endpoints nowhere", chosen)
	d.exits(1, "ETCDCTL_ENDPOINTS=nowhere upkeepctl get k", chosen)
	d.exits(128, "upkeepctl get k --cacert missing.pem", "missing.pem")
}

func TestPromptOnAClusterInTheBackground(t *testing.T) {
	for _, flags := range []string{"--tls", "--virtual"} {
		t.Run(flags, func(t *testing.T) {
			d := newDeveloper(t)
			d.run("upkeep local start --members 1 --base-port $port " + flags + "; mkdir src")
			lines := []string{"put k v", "write 2 w", "echo rev=$rev url=$url1", "wait 1ms", "status", "quit"}
			d.run("cd src; printf '%s\\n' '"+strings.Join(lines, "' '")+"' | upkeep local",
				"runs in the background", "OK", "2 puts were acknowledged", "rev=4 url=http", "leader")
			d.run("echo get k | upkeep local", "k\nv") // the end of the input also leaves the prompt
			d.run(`printf 'snapshot monday\ndel k\nundo --from monday --prefix k\ndiff monday\n' | upkeep local`,
				"Restored 1 key")
			d.exits(1, "echo kill 7 | upkeep local", "there is no member 7")
			d.exits(1, "upkeep local --members 2", "already running, and is unchanged")
			d.run("test ! -e src/upkeep-local; upkeep local stop", "the cluster has stopped")
		})
	}
}

// The cluster of another project takes the port while a prompt is still open.
func TestPromptThatOutlastsItsCluster(t *testing.T) {
	d := newDeveloper(t)
	const start = "upkeep local start --members 1 --virtual --base-port $port"
	d.run("mkdir shop blog; cd shop; " + start)
	t.Cleanup(func() { d.run("cd shop; upkeep local stop; cd ../blog; upkeep local stop") })
	d.exits(1, `{
		echo put k shop
		until grep -qs OK answers; do sleep 0.1; done
		(cd shop; upkeep local stop; cd ../blog; `+start+`; upkeepctl put k blog) >&2
		echo del k
	} | (cd shop; upkeep local) > answers 2>&1 || { cat answers; exit 1; }`, "has stopped, or does not answer")
	d.run("cd blog; upkeepctl get k", "k\nblog")
}
