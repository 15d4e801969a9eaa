package joining

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// Founder is a machine that founds a cluster together with others, or waits to join one.
type Founder struct {
	// ID identifies the disk. It is random, so a machine with an emptied or replaced disk has a new one.
	ID   string `json:"id"`
	Name string `json:"name,omitempty"`
	// PeerURLs are sorted. The list is empty while the machine does not know how others reach it.
	PeerURLs []string `json:"peerURLs,omitempty"`
}

// Set contains all founders of a cluster, sorted by ID.
type Set []Founder

func newSet(founders []Founder) Set {
	s := slices.Clone(founders)
	slices.SortFunc(s, func(a, b Founder) int { return strings.Compare(a.ID, b.ID) })
	return s
}

// Has reports whether the disk with the given ID belongs to a founder.
func (s Set) Has(id string) bool { return s.Find(id) != nil }

// Find returns the founder whose disk has the given ID, or nil.
func (s Set) Find(id string) *Founder {
	if at := slices.IndexFunc(s, func(f Founder) bool { return f.ID == id }); at >= 0 {
		return &s[at]
	}
	return nil
}

// Token returns a hash of the set. It is the token from which the IDs of the cluster and of its members are derived.
func (s Set) Token() string {
	hash := sha256.New()
	for _, f := range s {
		fmt.Fprintf(hash, "%q %q %q\n", f.ID, f.Name, f.PeerURLs)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

func (s Set) equal(other Set) bool { return len(s) == len(other) && s.Token() == other.Token() }
