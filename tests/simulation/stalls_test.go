package simulation

import (
	"context"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
)

// longestStall is longer than every timeout of a request, an election or a connection.
const longestStall = 3 * time.Minute

// allStages returns the stages that can stall. All others depend on the log and the applier, so these are listed twice.
func allStages() []stall.Stage {
	return []stall.Stage{
		stall.Log, stall.Log, stall.Applier, stall.Applier, stall.Commit, stall.Compaction, stall.Copy, stall.Dispatcher,
	}
}

// stall stops one stage of a member, and lets its other stages continue. The stall ends by itself, or when the member
// stops, or at the next call of quiet.
func (r *run) stall(m *cluster.Member) {
	if !m.Running() {
		return
	}
	stages := allStages()
	if r.hasty != nil {
		stages = r.hasty.stages
	}
	stage := oneOf(r.rng, stages...)
	beat := r.pace.heartbeat
	length := r.upTo(oneOf(r.rng, beat, 20*beat, 200*beat, 200*beat, longestStall))
	r.note("the %v of %s stalls for %v", stage, m.Name, length)
	m.Stall(stage, length)
}

func isStalled(m *cluster.Member) bool { return m.StallsFor() > 0 }

// hasty is the state of a run with stalls. As in any swarm, each run leaves out some of the possibilities.
type hasty struct {
	stages []stall.Stage // only these stall
	// strays is the share of the steps, out of four, that may hit another member than a stalled one. If there are none,
	// a majority stays healthy, and gets far ahead.
	strays int
	// restless means that an operator changes the members after each step.
	restless bool
	// crashes allows losses of power. They end the stalls of a member, so half of the runs have none.
	crashes bool
}

// stalls is a swarm whose steps never wait for the cluster to recover, so that rare events overtake stalled stages.
func (r *run) stalls(plan replay.Plan) *linearizability.History {
	r.startSwarm()
	r.pace.length *= 2
	r.hasty = &hasty{strays: oneOf(r.rng, 0, 0, 1), restless: r.rng.IntN(3) > 0, crashes: r.rng.IntN(2) == 0}
	for range oneOf(r.rng, 1, 2, 6) {
		r.hasty.stages = append(r.hasty.stages, oneOf(r.rng, allStages()...))
	}
	events := []stepKind{
		{take: onOne(r.passLeadership)}, {take: onOne(r.changeMembers)}, {take: onOne(r.rebuildMeanwhile)},
		{take: onOne(r.compactNow)}, {take: onOne(r.defragmentNow)}, {take: onOne(r.changeAccess)},
		{take: onOne(r.outlast)},
	}
	if r.hasty.crashes {
		events = append(events, []stepKind{{take: onOne(r.reboot)}, {take: r.fault}, {take: onOne(r.cutPower)}}...)
	}
	events = slices.DeleteFunc(events, func(stepKind) bool { return r.rng.IntN(2) == 0 })
	r.swarm.kinds = append(events, stepKind{take: onOne(r.stall), transfers: true})
	options := append(r.smallLimits(), cluster.Members(oneOf(r.rng, 1, 3, 3, 3, 3, 3, 3, 5)))
	if r.rng.IntN(4) == 0 {
		r.swarm.kinds = append(r.swarm.kinds, stepKind{take: r.restoreNow})
		options = append(options, r.useRepository()...)
	}
	return r.randomSteps(plan, append(options, r.mayCompare()...))
}

// hastyStep takes one step of a run with stalls. Most steps hit a member that has a stalled stage, if there is one.
func (r *run) hastyStep(m, other *cluster.Member) {
	for _, m := range r.c.Members() {
		if r.rng.IntN(2) == 0 {
			r.revive(m)
		}
	}
	if r.rng.IntN(4) == 0 {
		r.healLinks()
	}
	defer r.mayRest()()
	if r.hasty.restless {
		defer r.changeMembers(other)
	}
	stalled := slices.DeleteFunc(r.up(), func(m *cluster.Member) bool { return !isStalled(m) })
	if len(stalled) == 0 {
		r.stall(m)
		return
	}
	if r.rng.IntN(4) >= r.hasty.strays {
		m = oneOf(r.rng, stalled...)
	}
	if r.rng.IntN(3) == 0 {
		r.cutOff(m)
	} else {
		oneOf(r.rng, r.swarm.kinds...).take(m, other)
	}
}

// cutOff isolates a member until a later step. Meanwhile, the others may drop the entries that it lacks.
func (r *run) cutOff(m *cluster.Member) {
	if len(r.c.Members()) > 1 {
		r.note("%s is cut off from the others", m.Name)
		r.c.Partition(m)
	}
}

// healLinks ends all partitions. In most cases, the messages that they have delayed are lost.
func (r *run) healLinks() {
	loses := r.rng.IntN(4) > 0
	r.note("the links are healed; messages are lost: %v", loses)
	for _, m := range r.c.Members() {
		if loses {
			r.loseMessages(m)
		}
	}
	r.c.Heal()
}

// outlast lets the stalls of a member run their course. The clients rest, so that minutes cost little.
func (r *run) outlast(m *cluster.Member) {
	left := m.StallsFor()
	r.note("%v pass, until no stage of %s stalls", left, m.Name)
	r.load.Rest(true)
	defer r.load.Rest(false)
	time.Sleep(left)
	r.pace.length += left
}

// rebuildMeanwhile starts a rebuild of a member, which continues during the next steps.
func (r *run) rebuildMeanwhile(m *cluster.Member) {
	if slices.Contains(r.up(), m) {
		r.note("%s begins a rebuild", m.Name)
		s, patience := m.Server(), r.upTo(8*r.pace.patience)
		r.background.Go(func() {
			ctx, cancel := context.WithTimeout(r.t.Context(), patience)
			defer cancel()
			_, _ = s.Rebuild(ctx, repair.Options{}) // may fail, and the database then stays as it is
		})
	}
}

// restoreNow asks for a backup or an online restore, whatever faults there are.
func (r *run) restoreNow(m, other *cluster.Member) {
	switch through := oneOf(r.rng, m, other); {
	case !slices.Contains(r.up(), through):
	case r.rng.IntN(3) == 0:
		r.askForBackup(through)
	default:
		r.restoreOnline(through, nil)
	}
}

// changeAccess changes a few users and roles. Authentication stays off, so they have no effect on the clients.
func (r *run) changeAccess(m *cluster.Member) {
	client := r.operatorClient(m)
	if client == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	for range 4 {
		user, role := fmt.Sprint("user", r.rng.IntN(2)), fmt.Sprint("role", r.rng.IntN(2))
		var err error
		switch r.rng.IntN(8) {
		case 0, 1:
			_, err = client.UserAddWithOptions(ctx, user, "", &clientv3.UserAddOptions{NoPassword: true})
		case 2, 3:
			_, err = client.RoleAdd(ctx, role)
		case 4, 5:
			_, err = client.UserGrantRole(ctx, user, role)
		case 6:
			_, err = client.UserDelete(ctx, user)
		case 7:
			_, err = client.RoleDelete(ctx, role)
		}
		r.note("change %s or %s: %v", user, role, err)
	}
}
