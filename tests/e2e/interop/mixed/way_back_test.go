package mixed

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestWayBack gives a cluster a random history. etcd must then start on every directory, with nothing but the flags
// that `plain-log on` or `migrate` has named, and must have the same data and members.
func TestWayBack(t *testing.T) {
	needsUpkeep(t)
	longrun.Only(t)
	t.Parallel()
	first, _ := longrun.Seed(t)
	end := time.Now().Add(longrun.Length(t, 0))
	for seed := first; seed < first+6 || time.Now().Before(end); seed++ {
		version, migrates := []string{"3.5", "3.6", "3.7"}[seed%3], seed%2 == 0
		t.Run(fmt.Sprintf("seed=%d,etcd=%s,migrate=%t", seed, version, migrates), func(t *testing.T) {
			h := &history{t: t, random: rand.New(rand.NewPCG(seed, 0)), upkeep: proc.Build(t, "upkeep")}
			h.voters = proc.Start(t, h.upkeep, 3, historyFlags...)
			h.all = slices.Clone(h.voters.Members)
			h.ctl("maintenance", "policy", "set", "--voters=3", "--settle=1s")
			steps := []func(){h.transfer, h.rebuild, h.restore, h.addStandby, h.addStandby, h.transfer}
			for _, i := range h.random.Perm(len(steps))[:5] {
				h.write()
				steps[i]()
			}
			h.returnTo(version, migrates)
		})
	}
}

var historyFlags = []string{"--max-learners=4", "--snapshot-catchup-entries=5", "--upkeep-keep-log-bytes=-1"}

// history is a cluster of Upkeep on its way back to etcd.
type history struct {
	t      *testing.T
	random *rand.Rand
	upkeep string
	voters *proc.Cluster
	all    []*proc.Member // with the standbys
}

func (h *history) anyVoter() *proc.Member { return h.voters.Members[h.random.IntN(3)] }

// ctl repeats a command of upkeepctl until it succeeds, and returns its output.
func (h *history) ctl(args ...string) string {
	h.t.Helper()
	var out []byte
	wait.ForSuccess(h.t, strings.Join(args, " "), func() (err error) {
		cmd := exec.Command(proc.Build(h.t, "upkeepctl"), append(args, "--endpoints", h.voters.Endpoints())...)
		if out, err = cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	h.t.Log(args)
	return string(out)
}

func (h *history) write() (revision int64) {
	client := h.voters.Client()
	defer client.Close()
	for range 20 {
		wait.ForSuccess(h.t, "a put", func() error {
			resp, err := client.Put(h.t.Context(), fmt.Sprint("k", h.random.IntN(30)), fmt.Sprint(h.random.Int()))
			if err == nil {
				revision = resp.Header.Revision
			}
			return err
		})
	}
	return revision
}

// transfer keeps a member away until it needs a state transfer.
func (h *history) transfer() {
	m := h.anyVoter()
	h.t.Log("state transfer to", m.Name)
	m.Kill()
	h.write()
	time.Sleep(time.Second) // if the others have not trimmed their logs by then, the member merely catches up
	m.Restart()
}

func (h *history) rebuild() { h.ctl("maintenance", "rebuild", h.anyVoter().Name) }

func (h *history) restore() { h.ctl("restore", "--online", "--to-revision", fmt.Sprint(h.write()-5)) }

func (h *history) addStandby() {
	name := fmt.Sprint("s", len(h.all))
	h.t.Log("standby", name)
	m := proc.Prepare(h.t, h.upkeep, name, filepath.Join(h.t.TempDir(), name), "http://"+ports.Address(h.t))
	forEtcd := m.Arguments()
	m.Append("--initial-cluster=", "--join="+strings.TrimPrefix(h.anyVoter().PeerURL, "http://"))
	m.Restart()
	m.Only(forEtcd...)
	h.all = append(h.all, m)
}

// awaitKeys waits until `get` has the wanted output on every member.
func (h *history) awaitKeys(want string) {
	for _, m := range h.all {
		wait.Until(h.t, m.Name+" has the keys", func() bool {
			if routine.Closed(m.Exited()) {
				h.t.Fatalf("%s has exited", m.Name)
			}
			out, err := exec.Command(proc.Build(h.t, "upkeepctl"), "--endpoints", m.ClientURL, "get", "k", "--prefix",
				"--consistency=s").Output()
			return err == nil && string(out) == want
		})
	}
}

// returnTo follows the manual's steps back to a version of etcd.
func (h *history) returnTo(version string, migrates bool) {
	t, said := h.t, ""
	etcd := proc.Peer(t, strings.TrimSuffix("etcd-"+version, "-3.7"))
	if migrates {
		h.ctl("maintenance", "pause")
	} else {
		h.ctl("maintenance", "plain-log", "on")
		downgrades := map[string][]string{"3.6": {"enable 3.6"}, "3.5": {"enable 3.6", "cancel", "enable 3.5"}}
		for _, step := range downgrades[version] {
			h.ctl(strings.Fields("downgrade " + step)...)
			h.ctl("maintenance", "plain-log", "on")
		}
		h.transfer()
		if said = h.ctl("maintenance", "plain-log", "on"); !strings.Contains(said, "cluster version, "+version) {
			t.Errorf("plain-log on says %q", said)
		}
	}
	keys, members, revision := h.ctl("get", "k", "--prefix"), h.ctl("member", "list"), h.revision()
	h.awaitKeys(keys)
	if migrates {
		proc.Together(t, h.all...).Stop()
	}
	for _, m := range h.all {
		if m.Kill(); migrates {
			said = h.ctl("migrate", "--data-dir", m.DataDir, "--target-version", version)
		}
		m.Replace(etcd, m.DataDir)
		for _, flag := range historyFlags {
			m.Drop(flag)
		}
		if version != "3.5" {
			m.Append(regexp.MustCompile(`--max-learners=\d+`).FindAllString(said, 1)...)
		}
		if m.Launch(); !migrates {
			h.awaitKeys(keys)
		}
	}
	h.awaitKeys(keys)
	if got := h.ctl("member", "list"); got != members || h.revision() != revision {
		t.Errorf("etcd has revision %d and the members\n%swant %d and\n%s", h.revision(), got, revision, members)
	}
	h.write()
	h.awaitKeys(h.ctl("get", "k", "--prefix"))
}

func (h *history) revision() int64 { return h.voters.Leader().Status().Header.Revision }
