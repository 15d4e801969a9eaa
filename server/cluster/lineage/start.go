package lineage

import (
	"net"
	"net/url"
	"slices"
	"strings"
)

// Start describes the start of a member.
type Start struct {
	Cluster  uint64
	Revision int64  // of its store
	Content  uint64 // the hash of its state, if Record.NeedsContent and if there are other members
	Term     uint64 // of the last entry in its log
	Forced   bool   // this start has forced a new cluster
	// PeerURLs are those of this member in its member list. Service is the value of --join, if the member runs with --join-statefulset.
	PeerURLs []string
	Service  string
}

// After returns the lineage that the member has after a start. It is 0 if the member still has to learn it.
func (r Record) After(s Start) uint64 {
	if r.Cluster != s.Cluster {
		r = Record{}
	}
	switch {
	case s.Forced:
		return forced()
	case r.Next != 0 && s.IsRestored():
		return r.Next
	case r.Lineage == 0 && s.IsRestored():
		return restored(s.Cluster, s.Revision, s.Content)
	case s.IsCopiedPod():
		return Copied(s.Cluster, []string{s.Service})
	}
	return r.Lineage
}

// NeedsContent reports whether the lineage after a start may depend on Start.Content, which takes a read of all keys.
func (r Record) NeedsContent(s Start) bool {
	return s.IsRestored() && (r.Cluster != s.Cluster || r.Lineage == 0)
}

// IsRestored reports whether the member has data, although no leader has ever written to its log.
func (s Start) IsRestored() bool { return s.Revision > 1 && s.Term <= 1 }

// IsCopiedPod reports whether the volume comes from a pod of another Service. Such a pod is called pod.service.namespace.svc, followed by the
// domain of the Kubernetes cluster.
func (s Start) IsCopiedPod() bool {
	host, _, err := net.SplitHostPort(s.Service)
	if err != nil {
		host = s.Service
	}
	own := strings.Split(strings.ToLower(host), ".")
	return len(own) >= 2 && slices.ContainsFunc(s.PeerURLs, func(text string) bool {
		u, err := url.Parse(text)
		if err != nil {
			return false
		}
		pod := strings.Split(u.Hostname(), ".")
		return len(pod) >= 4 && pod[3] == "svc" && !slices.Equal(pod[1:3], own[:2])
	})
}
