package joining

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// world is a set of machines in one list, whose steps are executed in random order.
type world struct {
	t        *testing.T
	rand     *rand.Rand
	machines []*computer
	clusters map[string]*cluster // by token of the founding set
	history  []string
}

// cluster is what the members of one cluster have agreed on.
type cluster struct {
	number  uint64
	members []string // the ID of the disk at each machine
}

// computer is a machine with its disk.
type computer struct {
	number int
	// The disk.
	state FoundingState
	token string // of the cluster to which the log belongs; "" if there is no log

	run     *run // nil while the process is stopped
	founded int  // how many logs this disk has had
}

// run is a process without data. Its steps are separated, so that anything can happen between them.
type run struct {
	id      string
	machine *Machine
	known   bool // the machine has reached itself
	answers []Answer
	set     Set
	agreed  int // number of machines that have confirmed the set
}

func newWorld(t *testing.T, seed uint64, n int) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 0)), clusters: map[string]*cluster{}}
	for i := range n {
		w.machines = append(w.machines, &computer{number: i})
	}
	return w
}

func (w *world) log(format string, args ...any) {
	w.history = append(w.history, fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	w.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(w.history, "\n"))
}

func (w *world) list() (list []string) {
	for i := range w.machines {
		list = append(list, fmt.Sprint("m", i))
	}
	return list
}

// hasLeader reports whether a majority of the members of a cluster run with their logs.
func (w *world) hasLeader(token string) bool {
	return w.count(token, func(c *computer) bool { return c.run != nil }) > len(w.machines)/2
}

func (w *world) count(token string, counts func(*computer) bool) (n int) {
	c := w.clusters[token]
	for i, m := range w.machines {
		if c != nil && m.token == token && c.members[i] == m.state.Self.ID && counts(m) {
			n++
		}
	}
	return n
}

func (w *world) start(c *computer) {
	c.run = &run{id: fmt.Sprint("run", w.rand.Uint64())}
	if c.token != "" {
		return
	}
	var err error
	c.run.machine, err = OpenMachine(c.state, func(s FoundingState) error {
		if w.rand.IntN(40) == 0 {
			return errors.New("the power failed")
		}
		c.state = s
		return nil
	})
	if err != nil {
		c.run = nil
	}
}

// ask returns the answer of a machine.
func (w *world) ask(from, to *computer) Answer {
	a := Answer{Entry: fmt.Sprint("m", to.number)}
	switch {
	case to.run == nil:
		a.Err = errors.New("refused")
	case to.token != "":
		c := w.clusters[to.token]
		a.Run, a.Cluster, a.HasLeader = to.run.id, c.number, w.hasLeader(to.token)
		if to.state.Set.Has(from.state.Self.ID) && c.members[from.number] == from.state.Self.ID {
			a.Founded = to.state.Set
		}
	default:
		a.Run, a.List, a.Founder = to.run.id, w.list(), Founder{ID: to.run.machine.ID(), Name: a.Entry}
		if to.run.known {
			a.Founder.PeerURLs = []string{a.Entry}
		}
	}
	return a
}

// write writes the log of a machine, unless the power fails.
func (w *world) write(c *computer, token string) error {
	if w.rand.IntN(20) == 0 {
		return errors.New("the power failed")
	}
	c.token = token
	if c.founded++; c.founded > 1 {
		w.fail("m%d has written two logs on the same disk", c.number)
	}
	w.log("m%d writes the log of cluster %.4s", c.number, token)
	return nil
}

func (w *world) found(c *computer, s Set) error {
	token := s.Token()
	if w.clusters[token] == nil {
		founded := &cluster{number: uint64(len(w.clusters) + 1), members: make([]string, len(w.machines))}
		for _, f := range s {
			var at int
			_, _ = fmt.Sscanf(f.Name, "m%d", &at)
			founded.members[at] = f.ID
		}
		w.clusters[token] = founded
	}
	return w.write(c, token)
}

// step executes the next step of a machine without data.
func (w *world) step(c *computer) {
	r := c.run
	if len(r.answers) < len(w.machines) {
		a := w.ask(c, w.machines[len(r.answers)])
		r.known = r.known || a.Run == r.id
		r.answers = append(r.answers, a)
		return
	}
	if r.set != nil {
		w.confirm(c)
		return
	}
	d := Self{Run: r.id, ID: c.state.Self.ID, List: w.list()}.Decide(r.answers)
	var err error
	switch d.Action {
	case Wait:
	case Join:
		err = w.join(c, d)
	case Follow:
		err = r.machine.Follow(d.Set, func(s Set) error { return w.found(c, s) })
	case Found:
		if err = r.machine.Collect(d.Set); err == nil {
			r.set, r.agreed = d.Set, 0
			return
		}
	}
	r.answers = nil
	if err != nil || c.token != "" {
		c.run = nil // crashed, or starts again with its log
	}
}

func (w *world) join(c *computer, d Decision) error {
	var through int
	_, _ = fmt.Sscanf(d.Through[0], "m%d", &through)
	token := w.machines[through].token
	if token == "" || !w.hasLeader(token) {
		return nil
	}
	w.log("m%d is added to cluster %.4s", c.number, token)
	return c.run.machine.Join(fmt.Sprint("m", c.number), nil, nil, func() error {
		err := w.write(c, token)
		if err == nil {
			w.clusters[token].members[c.number] = c.state.Self.ID // it can vote now
		}
		return err
	})
}

// confirm asks the next machine to confirm the set of c, and founds the cluster after the last one.
func (w *world) confirm(c *computer) {
	r := c.run
	if r.agreed < len(w.machines) {
		asked := w.machines[r.agreed]
		if r.agreed++; asked.run == nil || asked.token != "" || asked.run.machine.Confirm(r.set) != nil {
			r.answers, r.set = nil, nil
		}
		return
	}
	err := r.machine.Found(func(s Set) error { return w.found(c, s) })
	r.answers, r.set = nil, nil
	if err != nil || c.token != "" {
		c.run = nil
	}
}

// mayLose reports whether the disk of c can be lost. A majority of the disks must be left, in each cluster and in each set that may be founded.
func (w *world) mayLose(c *computer) bool {
	groups := [][]string{}
	for _, other := range w.clusters {
		groups = append(groups, other.members)
	}
	for _, m := range w.machines {
		var ids []string
		for _, f := range m.state.Set {
			ids = append(ids, f.ID)
		}
		groups = append(groups, ids)
	}
	return !slices.ContainsFunc(groups, func(ids []string) bool {
		left := 0
		for _, m := range w.machines {
			if m != c && slices.Contains(ids, m.state.Self.ID) {
				left++
			}
		}
		return slices.Contains(ids, c.state.Self.ID) && left <= len(w.machines)/2
	})
}

func (w *world) lose(c *computer) {
	w.log("m%d loses its disk", c.number)
	c.run, c.state, c.token, c.founded = nil, FoundingState{}, "", 0
}

// check fails the test if the machines have the logs of different clusters.
func (w *world) check() {
	token := ""
	for _, m := range w.machines {
		if m.token != "" && token != "" && m.token != token {
			w.fail("there are two clusters")
		}
		token = cmp.Or(token, m.token)
	}
}

// advance executes one step of a machine that runs.
func (w *world) advance(c *computer) {
	switch {
	case c.run == nil:
		w.start(c)
	case c.token == "":
		w.step(c)
	}
	w.check()
}

// TestOneCluster starts, stops and wipes machines in random order. There must never be a second cluster, and in the end, all machines must
// be members of the same one.
func TestOneCluster(t *testing.T) {
	seeds := 5_000
	if testing.Short() || virtual.RaceDetector { // the test has only one goroutine
		seeds = 1_000
	}
	joined, lost := 0, 0
	for seed := range uint64(seeds) {
		w := newWorld(t, seed, 3+int(seed%2)*2)
		for range 50 + w.rand.IntN(400) {
			c := w.machines[w.rand.IntN(len(w.machines))]
			switch p := w.rand.IntN(100); {
			case p < 2 && w.mayLose(c):
				w.lose(c)
			case p < 6:
				c.run = nil
			default:
				w.advance(c)
			}
		}
		for step := 0; ; step++ {
			n := 0
			for token := range w.clusters {
				if w.hasLeader(token) {
					n = w.count(token, func(c *computer) bool { return c.run != nil })
				}
			}
			if n == len(w.machines) {
				break
			}
			if step > 20_000 {
				w.fail("seed %d: the machines have not formed a cluster", seed)
			}
			w.advance(w.machines[w.rand.IntN(len(w.machines))])
		}
		text := strings.Join(w.history, "\n")
		joined += strings.Count(text, "is added")
		lost += strings.Count(text, "loses its disk")
	}
	if joined == 0 || lost == 0 {
		t.Errorf("%d machines joined and %d disks were lost; the test must include both", joined, lost)
	}
}
