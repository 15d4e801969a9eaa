package joining

import (
	"github.com/upkeep-kv/upkeep/proto/peerpb"
)

// FromSet returns the message for a set of founders, or nil for an empty set.
func FromSet(s Set) *peerpb.Founders {
	if len(s) == 0 {
		return nil
	}
	m := &peerpb.Founders{}
	for _, f := range s {
		m.Founders = append(m.Founders, &peerpb.JoiningMachine{Disk: f.ID, Name: f.Name, PeerUrls: f.PeerURLs})
	}
	return m
}

// ToSet returns the set of founders in a message. The result is nil if m is nil.
func ToSet(m *peerpb.Founders) (s Set) {
	for _, f := range m.GetFounders() {
		s = append(s, ToFounder(f))
	}
	return s
}

// ToFounder returns the machine in a message as a founder.
func ToFounder(m *peerpb.JoiningMachine) Founder {
	return Founder{ID: m.Disk, Name: m.Name, PeerURLs: m.PeerUrls}
}
