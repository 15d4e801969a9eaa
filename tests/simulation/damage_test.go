package simulation

import (
	"context"
	"errors"
	"slices"
	"testing/synctest"
	"time"

	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
)

// decay is the state of a run that damages the files of its members, one member at a time.
type decay struct {
	heals  bool            // the members have --rebuild-from-peers; otherwise, an operator repairs them
	victim *cluster.Member // its database may be damaged until the next call of quiet; nil if there is none
}

func (r *run) damageRun(plan replay.Plan) *linearizability.History {
	r.startSwarm()
	r.pace.length *= 2
	r.decay = &decay{heals: r.rng.IntN(4) > 0}
	r.swarm.kinds = []stepKind{
		{take: r.fault}, {take: onOne(r.cutPower)}, {take: onOne(r.compactNow)}, {take: onOne(r.defragmentNow)},
		{take: onOne(r.rebuildNow)}, {take: onOne(r.changeAccess)}, {take: onOne(r.askForComparison)},
	}
	options := append(r.smallLimits(), cluster.Members(oneOf(r.rng, 3, 3, 3, 5)),
		cluster.Configure(func(c *config.Config) { c.RebuildFromPeers = r.decay.heals }))
	if r.rng.IntN(3) == 0 {
		r.swarm.kinds = append(r.swarm.kinds, stepKind{take: r.useBackups})
		options = append(options, r.useRepository()...)
	}
	r.start(plan.Seed, options)
	for _, m := range r.c.Members() { // as programs, which can start again by themselves
		m.Stop()
		r.launch(m)
	}
	return r.stepsUnderLoad(plan)
}

// decayStep takes one step of a run with damage.
func (r *run) decayStep(m, other *cluster.Member) {
	switch victim, n := r.decay.victim, r.rng.IntN(4); {
	case victim != nil && n == 0:
		r.quiet()
	case victim != nil:
		r.besideDamage(victim, oneOf(r.rng, r.without(victim)...))
	case n == 0:
		r.swarmStep(m, other)
	default:
		r.damage(m)
	}
}

// damage damages the files of a member while it runs, or after a clean stop.
func (r *run) damage(m *cluster.Member) {
	if !slices.Contains(r.up(), m) {
		r.quiet()
	}
	m.EmptyDisk() // a clean stop needs room for its seal
	if r.rng.IntN(3) == 0 {
		r.note("%s stops", m.Name)
		m.Stop()
		defer r.launch(m)
	}
	synctest.Wait() // no commit is in progress
	switch n := r.rng.IntN(8); {
	case n == 0 || n == 1 && !m.Running(): // the database is sound, so this must raise no alarm
		r.damageFile(m, oneOf(r.rng, sealFile(m), checkpointFile(m)))
		m.Repaired()
		return
	case n == 2:
		r.damageFile(m, checkpointFile(m))
	}
	r.decay.victim = m
	r.suspects.harm(m)
	r.damageDatabase(m)
}

// besideDamage takes a step that could reveal or spread the damage of the victim, or disturb its repair.
func (r *run) besideDamage(victim, sound *cluster.Member) {
	if r.revive(sound); r.rng.IntN(2) == 0 {
		r.healLinks()
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	switch n, s := r.rng.IntN(14), victim.Server(); {
	case n == 0:
		r.reboot(sound)
	case n == 1:
		r.networkFault(oneOf(r.rng, victim, sound), oneOf(r.rng, victim, sound))
	case n == 2:
		r.compactNow(sound)
	case n == 3:
		r.askForComparison(sound)
	case n < 7 && recordedDamage(victim) != nil:
		r.reboot(victim)
	case s == nil || stopped(s) || !sound.Running():
	case n == 4:
		r.stall(oneOf(r.rng, victim, sound))
	case n == 5:
		r.note("%s stops, and starts again", victim.Name)
		victim.Stop()
		r.launch(victim)
	case n == 6:
		_, err := victim.Client().Defragment(ctx, victim.ClientURL())
		r.note("defragment %s: %v", victim.Name, err)
	case n == 7:
		_, err := sound.Server().Rebuild(ctx, repair.Options{From: s.ID()})
		r.note("rebuild %s from %s: %v", sound.Name, victim.Name, err)
	case n == 8: // the victim may have to send a state transfer
		r.cutOff(sound)
		r.passLeadership(victim)
		time.Sleep(r.upTo(30 * r.pace.heartbeat))
		r.healLinks()
	case n == 9 && r.backups != nil:
		r.restoreOnline(victim, nil)
	case n < 12 && r.backups != nil:
		r.askForBackup(sound)
	case n%2 == 0:
		r.checkSnapshot(ctx, victim, sound)
	default:
		_, err := r.load.readAll(victim, 0)
		r.note("read all keys of %s: %v", victim.Name, err)
	}
}

// awaitRepair waits until all members run, and the victim has a sound database. All other faults must have ended.
func (r *run) awaitRepair() {
	r.t.Helper()
	d := r.decay
	if m := d.victim; m != nil {
		r.load.Rest(r.rng.IntN(2) == 0)
		for start := time.Now(); !r.isSound(m); time.Sleep(5 * r.pace.heartbeat) {
			if waited := time.Since(start); waited > 10*time.Minute {
				r.t.Fatalf("%s is still damaged:\n%s", m.Name, r.c.EventLines(r.c.Events(0)))
			} else if waited > 50*r.pace.heartbeat {
				r.load.Rest(true) // so that minutes cost little
			}
			if !d.heals {
				r.repairByHand(m)
			} else if err := m.Ended(); err != nil {
				r.t.Fatalf("%s has ended instead of healing: %v", m.Name, err)
			}
		}
		r.load.Rest(false)
		r.note("%s is sound", m.Name)
		m.Repaired()
		d.victim = nil
	}
	for _, m := range r.c.Members() {
		m.AwaitReady()
	}
}

// isSound reports whether a member serves clients after a check of its database, which stands in for the daily one.
func (r *run) isSound(m *cluster.Member) bool {
	s := m.Server()
	if s == nil || stopped(s) || !closed(s.Ready()) {
		return false
	}
	ctx, db := r.t.Context(), s.Replica().Backend
	if db.Damage() != nil || db.Verify(ctx) != nil || m.Server() != s {
		return false
	}
	_, err := r.load.readAll(m, 0)
	return err == nil && s.Commit(ctx) == nil && db.Damage() == nil && !stopped(s)
}

// repairByHand follows the advice of a damaged member that does not heal.
func (r *run) repairByHand(m *cluster.Member) {
	r.t.Helper()
	switch s, err := m.Server(), m.Ended(); {
	case errors.As(err, new(*boot.DamagedError)):
		m.Stop()
		r.repair(m)
	case err != nil:
		r.t.Fatalf("%s has ended without the advice to rebuild it: %v", m.Name, err)
	case s != nil && s.Replica().Backend.Damage() != nil:
		ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Minute)
		defer cancel()
		_, err := s.Rebuild(ctx, repair.Options{Disarm: true})
		r.note("rebuild %s: %v", m.Name, err)
	}
}
