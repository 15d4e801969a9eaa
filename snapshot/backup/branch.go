package backup

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// Branch is the part of a history that one cluster has written. Each manifest describes its branch, so the description
// outlasts the removal of any other backup.
type Branch struct {
	// Name consists of hexadecimal digits. Releases up to 0.7.0 record no branch. Their backups form one branch for
	// each cluster ID, and EarlierBranch returns its name.
	Name string `json:"name,omitempty"`
	// Number is higher than that of the branches in Forks. It is 0 for the backups of earlier releases.
	Number int `json:"number,omitempty"`
	// ClusterID and Lineage identify the cluster among its copies. Lineage is 0 if it is unknown.
	ClusterID HexID `json:"clusterId,omitempty"`
	Lineage   HexID `json:"lineage,omitempty"`
	// Forks describe the branches from which this one descends, and the others that the repository had when it began.
	Forks []Fork `json:"forks,omitempty"`
}

// Fork describes an earlier branch, as seen from a later one.
type Fork struct {
	Name string `json:"name"`
	// Revision is the last revision that both have in common, or 0 if the later one does not descend from this one.
	Revision int64 `json:"revision,omitempty"`
	// Index is Manifest.Index of the earlier branch's newest backup when the later one began. If the repository has a
	// backup with a higher one, both branches have continued.
	Index uint64 `json:"index,omitempty"`
}

// earlierPrefix begins the names of the branches of earlier releases.
const earlierPrefix = "cluster-"

// EarlierBranch returns the name of the branch with the backups that releases up to 0.7.0 have taken of a cluster.
func EarlierBranch(cluster HexID) string { return earlierPrefix + cluster.String() }

// fork returns the Fork with the given name, and reports whether there is one.
func (b *Branch) fork(name string) (Fork, bool) {
	at := slices.IndexFunc(b.Forks, func(f Fork) bool { return f.Name == name })
	if at < 0 {
		return Fork{Name: name}, false
	}
	return b.Forks[at], true
}

// tagDigits is the number of digits of the name of its branch that the ID of a backup contains.
const tagDigits = 6

// hasTag reports whether the ID of a backup names the branch.
func (b *Branch) hasTag(id string) bool {
	return len(b.Name) >= tagDigits && strings.HasPrefix(id[strings.LastIndex(id, "-")+1:], b.Name[:tagDigits])
}

// listedBranch is a branch with its backups in a repository.
type listedBranch struct {
	Branch
	backups []*Manifest // in the order of the history, including those with unreadable manifests
	head    *Manifest   // the last readable one; nil if the branch has none
}

func (b *listedBranch) isEarlier() bool { return strings.HasPrefix(b.Name, earlierPrefix) }

// had reports whether an earlier branch already had the backup m when b began.
func (b *listedBranch) had(earlier *listedBranch, m *Manifest) bool {
	f, known := b.fork(earlier.Name)
	return known && (earlier.isEarlier() || min(m.Index, earlier.head.Index) <= f.Index)
}

// succeeds reports whether b has taken the place of another branch, which has added nothing since b began.
func (b *listedBranch) succeeds(other *listedBranch) bool { return b.had(other, other.head) }

// tree contains the branches in a repository, each after those from which it descends.
type tree []*listedBranch

// named returns the branch with the given name, or nil.
func (t tree) named(name string) *listedBranch {
	return first(t, func(b *listedBranch) bool { return b.Name == name })
}

// with returns the branch that has the backup with the given ID, or nil.
func (t tree) with(id string) *listedBranch {
	return first(t, func(b *listedBranch) bool {
		return slices.ContainsFunc(b.backups, func(m *Manifest) bool { return m.ID == id })
	})
}

// tips returns the branches that no other one succeeds.
func (t tree) tips() tree {
	return slices.DeleteFunc(slices.Clone(t), func(b *listedBranch) bool {
		return slices.ContainsFunc(t, func(other *listedBranch) bool {
			return other.Number > b.Number && other.succeeds(b)
		})
	})
}

// heir returns the only tip that succeeds b, or else b itself. Its retention applies to the backups of b.
func (t tree) heir(b *listedBranch) *listedBranch {
	heirs := slices.DeleteFunc(t.tips(), func(tip *listedBranch) bool { return tip != b && !tip.succeeds(b) })
	if len(heirs) != 1 {
		return b
	}
	return heirs[0]
}

// backups returns the backups of all branches, in order.
func (t tree) backups() (all []*Manifest) {
	for _, b := range t {
		all = append(all, b.backups...)
	}
	return all
}

func first[T any](list []*T, is func(*T) bool) *T {
	if at := slices.IndexFunc(list, is); at >= 0 {
		return list[at]
	}
	return nil
}

// tree assigns each backup to a branch, and puts the backups in order.
func (i *Inventory) tree() (t tree) {
	of := make(map[string]*listedBranch)
	add := func(m *Manifest, b Branch) {
		listed := t.named(b.Name)
		if listed == nil {
			listed = &listedBranch{}
			t = append(t, listed)
		}
		listed.Branch, listed.backups, of[m.ID] = b, append(listed.backups, m), listed
	}
	for _, m := range slices.SortedFunc(slices.Values(i.Backups), inHistory) {
		if m.Branch != nil {
			add(m, *m.Branch) // the description in the newest manifest remains
		}
	}
	byTime := slices.SortedStableFunc(slices.Values(i.Backups), inTime)
	for _, m := range slices.Concat(byTime, i.Unreadable) {
		if of[m.ID] != nil {
			continue
		}
		if b := cmp.Or(of[m.Parent], t.guess(m, byTime, of, slices.Contains(i.Unreadable, m))); b != nil {
			add(m, b.Branch)
		} else {
			add(m, Branch{Name: EarlierBranch(m.ClusterID), ClusterID: m.ClusterID})
		}
	}
	for _, b := range t {
		if b.isEarlier() {
			// The log may have begun anew within such a branch, so only the times can order its backups.
			slices.SortStableFunc(b.backups, inTime)
		} else {
			slices.SortStableFunc(b.backups, inHistory)
		}
		for _, m := range b.backups {
			if !slices.Contains(i.Unreadable, m) {
				b.head = m
			}
		}
	}
	slices.SortFunc(t, func(a, b *listedBranch) int {
		return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.ClusterID, b.ClusterID),
			cmp.Compare(a.Name, b.Name))
	})
	return t
}

// guess returns the branch of a backup whose manifest names none, or nil. The manifest may be unreadable. An earlier
// release may have dropped the branch when it verified the backup, or may have taken it during a rolling upgrade.
func (t tree) guess(m *Manifest, byTime []*Manifest, of map[string]*listedBranch, unreadable bool) *listedBranch {
	if b := first(t, func(b *listedBranch) bool { return b.hasTag(m.ID) }); b != nil {
		return b
	}
	var found *listedBranch
	for _, other := range byTime {
		switch {
		case other.ClusterID != m.ClusterID && m.ClusterID != 0:
		case unreadable && (found == nil || !other.TakenAt.After(m.TakenAt)):
			found = of[other.ID]
		case other.Branch != nil && !other.TakenAt.After(m.TakenAt) && other.Index <= m.Index:
			found = of[other.ID]
		}
	}
	return found
}

// inHistory compares two backups of one branch. The times decide only between backups of the same state.
func inHistory(a, b *Manifest) int {
	return cmp.Or(cmp.Compare(a.ToRevision, b.ToRevision), cmp.Compare(a.Index, b.Index), inTime(a, b))
}

func inTime(a, b *Manifest) int {
	return cmp.Or(a.TakenAt.Compare(b.TakenAt), cmp.Compare(a.ToRevision, b.ToRevision), cmp.Compare(a.ID, b.ID))
}

// unknownIndex is the Index of an unreadable backup that no other one follows. It sorts last.
const unknownIndex = math.MaxUint64

// sort puts the backups in the order of the history.
func (i *Inventory) sort() {
	for _, m := range i.Unreadable {
		m.Index = unknownIndex
		for _, next := range i.Backups {
			if next.Previous == m.ID || next.Parent == m.ID {
				m.Index = min(m.Index, max(next.Index, 1)-1)
			}
		}
	}
	i.setBackups(i.tree().backups(), i.Unreadable)
}

// OfBranch returns the part of the inventory that leads to the newest backup of a branch. If the repository has no
// such branch, the result is empty.
func (i *Inventory) OfBranch(name string) *Inventory {
	var list []*Manifest
	t := i.tree()
	if b := t.named(name); b != nil {
		for _, s := range t.stretches(b) {
			list = append(list, s.backups...)
		}
	}
	part := &Inventory{Broken: i.Broken}
	part.setBackups(list, i.Unreadable)
	return part
}
