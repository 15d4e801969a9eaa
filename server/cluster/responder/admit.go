package responder

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

var errNoConsent = errors.New("this cluster was not started with --join, and admits no machines by itself: add the " +
	"machine with `upkeepctl member add` and start it without --join, or let the cluster admit machines with " +
	"`upkeepctl maintenance policy set --voters N`")

// unlisted returns the refusal for a machine that the cluster does not know.
func (m *Responder) unlisted(host string, peerURLs []string) error {
	add := cmdline.Plain(cmdline.Ctl("member add new --learner --peer-urls", strings.Join(peerURLs, ",")))
	if !m.Self.Config.Joins() {
		return fmt.Errorf("%s is not a machine of this cluster: to admit it, run %s on a member", host, add)
	}
	if m.Self.Config.CheckMachines() != nil { // its text is not for strangers
		return fmt.Errorf("%s cannot be admitted while the file in the --join of %s is invalid: correct it; the log "+
			"of that member names the mistake", host, m.Self.Config.Name)
	}
	return fmt.Errorf("%s is not in the --join of this cluster: to admit it, run %s on a member, or start all "+
		"machines with the same --join-token-file", host, add)
}

// admit adds a machine without data to the cluster. It first asks this machine back at its own address: otherwise, a
// firewall could keep the other members from reaching it, or two machines could get the same ID.
func (m *Responder) admit(
	ctx context.Context, host string, from *peerpb.JoiningMachine, a *peerpb.JoiningAnswer,
) error {
	wantsVoters := m.Self.Schedule.Now().Policy.GetMembers().GetVoters() > 0
	if !m.Self.Config.Joins() && !wantsVoters {
		return errNoConsent
	}
	if !m.Guard.MayJoin(ctx, host) {
		return m.unlisted(host, from.PeerUrls)
	}
	if !a.From.HasLeader {
		return fmt.Errorf("the cluster has no leader")
	}
	for _, u := range from.PeerUrls {
		once, cancel := m.Self.Transport.WithTimeout(ctx, reachTimeout, u)
		back, err := m.asker.Ask(once, u, &peerpb.JoiningQuestion{From: m.describe()})
		cancel()
		if err != nil {
			return fmt.Errorf("the members cannot reach this machine at %s: %w; open this port for them, or set "+
				"--initial-advertise-peer-urls", u, err)
		}
		if back.From.Run != from.Run {
			return fmt.Errorf("another machine answers at %s: set --initial-advertise-peer-urls to the address of "+
				"this one", u)
		}
	}
	a.WasVoter = slices.ContainsFunc(m.Self.Cluster.Members(), func(one membership.Member) bool {
		return !one.IsLearner && identity.Match(one.PeerURLs, from.PeerUrls)
	})
	if err := m.Members.AdmitJoining(ctx, from.PeerUrls); err != nil {
		return err
	}
	a.Members = nil
	for _, one := range m.Self.Cluster.Members() {
		a.Members = append(a.Members, one.Proto())
		if identity.Match(one.PeerURLs, from.PeerUrls) {
			a.YourId = one.ID
		}
	}
	m.Self.Logger.Info("added a machine to the cluster", zap.String("member-id", identity.Hex(a.YourId)),
		zap.Strings("peer-urls", from.PeerUrls))
	return nil
}
