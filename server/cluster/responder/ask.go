package responder

import (
	"context"
	"net/url"
	"slices"
	"sync"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/cluster/refusal"
)

// ask returns nil if there is no answer.
func (m *Responder) ask(ctx context.Context, to string, verify bool) *peerpb.JoiningAnswer {
	expected, isPeer := m.peerAt(to)
	if !isPeer && slices.Contains(m.Record.NeverCall, to) {
		return nil
	}
	ctx, cancel := m.Self.Transport.WithTimeout(ctx, reachTimeout, to)
	defer cancel()
	a, err := m.asker.Ask(ctx, to, &peerpb.JoiningQuestion{From: m.describe(), Verify: verify, Expected: expected.Name})
	if err != nil {
		return nil
	}
	if !verify && m.isSucceededBy(a) {
		m.SelfCheck.SuspectSuccessor()
	}
	saysRemoved := m.isSameCluster(a) && refusal.Of(a) == refusal.Removed
	if !verify && (saysRemoved || m.Self.Config.Joins() && m.isLeftBehindBy(a)) {
		// The members that this one knows may have been replaced, so that nobody else tells it.
		m.SelfCheck.SuspectRemoval()
	}
	return a
}

// askAll asks the URLs that are not in answers yet, all at the same time, and adds the results.
func (m *Responder) askAll(ctx context.Context, urls []string, verify bool, answers map[string]*peerpb.JoiningAnswer) {
	urls = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(urls))), func(u string) bool {
		_, asked := answers[u]
		return asked
	})
	results := make([]*peerpb.JoiningAnswer, len(urls))
	var asking sync.WaitGroup
	for i, u := range urls {
		asking.Go(func() { results[i] = m.ask(ctx, u, verify) })
	}
	asking.Wait()
	for i, u := range urls {
		answers[u] = results[i]
	}
}

// askEverybody asks all known addresses who answers there, and then the addresses that these members know. It returns
// the answers by URL.
func (m *Responder) askEverybody(ctx context.Context, verify bool) map[string]*peerpb.JoiningAnswer {
	urls := m.SelfCheck.Successors().URLs()
	if _, isListed := m.Self.Cluster.Member(m.Self.ID); !isListed { // its member list is older than its admission
		urls = append(urls, m.Founding.Contacts...)
	}
	if machines, err := m.Self.Config.Machines(); err == nil {
		for _, machine := range machines {
			urls = append(urls, m.urlOf(machine))
		}
	}
	for _, one := range m.Self.Cluster.Members() {
		if one.ID != m.Self.ID {
			urls = append(urls, one.PeerURLs...)
		}
	}
	answers := map[string]*peerpb.JoiningAnswer{}
	m.askAll(ctx, urls, verify, answers)
	urls = nil
	for _, a := range answers {
		for _, one := range a.GetMembers() {
			if one.ID != m.Self.ID {
				urls = append(urls, one.PeerURLs...)
			}
		}
	}
	m.askAll(ctx, urls, verify, answers)
	return answers
}

func (m *Responder) urlOf(machine string) string {
	return (&url.URL{Scheme: m.Self.Config.PeerScheme(), Host: machine}).String()
}
