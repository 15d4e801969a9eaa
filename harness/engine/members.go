package engine

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

func startMember(ctx context.Context, f *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
	return startWithin(ctx, m, func() time.Duration { return f.Patience })
}

// startWithin starts a member, and then calls limit to learn how long to wait until it serves clients.
func startWithin(ctx context.Context, m *fleet.Member, limit func() time.Duration) (string, error) {
	if m.Runs() {
		return "", verbs.Conflict("%s is already running", m.Name)
	}
	if err := m.Start(); err != nil {
		return "", verbs.Conflict("%s does not start: %v", m.Name, err)
	}
	patience := limit()
	if patience == 0 {
		return "starting " + m.Name, m.ExitError()
	}
	if err := fleet.WaitFor(ctx, patience, "", m.HasStarted); err != nil {
		return m.Name + " is running, but does not serve clients because it has no quorum", ctx.Err()
	}
	return m.Name + " serves clients", m.ExitError()
}

func stop(_ context.Context, _ *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
	if err := m.MustRun(); err != nil {
		return "", err
	}
	return m.Name + " has stopped", m.Stop()
}

func kill(_ context.Context, _ *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
	if !m.Runs() {
		return "", verbs.Conflict("%s is already stopped", m.Name)
	}
	return m.Name + " was killed", m.Kill()
}

func pause(_ context.Context, _ *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
	return m.Name + " is paused", m.Pause()
}

func resume(_ context.Context, _ *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
	return m.Name + " continues", m.Resume()
}

func wipe(_ context.Context, _ *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
	if m.Runs() {
		return "", verbs.Conflict("%s is running; stop or kill it first", m.Name)
	}
	return "the data of " + m.Name + " was deleted", os.RemoveAll(m.Place().DataDir)
}

func damage(_ context.Context, _ *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
	if _, err := os.Stat(m.Machine.DatabaseFile()); err != nil {
		return "", verbs.Conflict("%s has no database: %v", m.Name, err)
	}
	offset, err := m.Machine.DamageAnyValue()
	return fmt.Sprintf("a bit was flipped in the database of %s, at offset %d", m.Name, offset), err
}

// prepareLinks returns an error unless the links between the members can have a fault.
func prepareLinks(f *fleet.Fleet) error {
	if err := f.Runner.Prepare(); err != nil {
		return verbs.Conflict("the links are unchanged: %v; repair that, or start the cluster with --virtual", err)
	}
	return nil
}

func cut(_ context.Context, f *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
	if m.IsCut() {
		return "", verbs.Conflict("%s is already cut off", m.Name)
	}
	if err := prepareLinks(f); err != nil {
		return "", err
	}
	f.SetCut(m, true)
	return m.Name + " is cut off from the others", nil
}

func join(_ context.Context, f *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
	if !m.IsCut() {
		return "", verbs.Conflict("%s is not cut off", m.Name)
	}
	f.SetCut(m, false)
	return m.Name + " is connected to the others again", nil
}

func slowLink(_ context.Context, f *fleet.Fleet, m *fleet.Member, command verbs.Command) (string, error) {
	other, err := peerOf(f, m, command.To)
	if err != nil {
		return "", err
	}
	if err := prepareLinks(f); err != nil && command.By > 0 {
		return "", err
	}
	f.Runner.Slow(m.Name, other.Name, command.By)
	return fmt.Sprintf("messages between %s and %s take %v", m.Name, other.Name, command.By), nil
}

func narrowLink(_ context.Context, f *fleet.Fleet, m *fleet.Member, command verbs.Command) (string, error) {
	if err := prepareLinks(f); err != nil && command.Rate > 0 {
		return "", err
	}
	if f.Runner.Limit(m.Name, command.Rate); command.Rate == 0 {
		return "the links of " + m.Name + " have no limit", nil
	}
	return fmt.Sprintf("each link of %s carries %d bytes per second", m.Name, command.Rate), nil
}
