package integrity

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Participant is a member whose history is compared.
type Participant struct {
	ID   uint64
	Name string
}

func (m Participant) String() string {
	if m.Name == "" {
		return fmt.Sprintf("%x", m.ID)
	}
	return fmt.Sprintf("%s (%x)", m.Name, m.ID)
}

// Hash is a HashKV: the hash of the history above CompactRevision, up to Revision.
type Hash struct {
	Sum                       uint32
	Revision, CompactRevision int64
}

// Answer is the hash of a member's history, or the reason why there is none.
type Answer struct {
	Member Participant
	Hash
	// WithoutBump is the hash without the entry that a restore with --bump-revision has added. It is 0 if the member has only one
	// hash: etcd always includes the entry in Sum, and releases up to 0.3.0 never do. These releases also delete the entry.
	WithoutBump uint32
	// Short means that the member has applied the same log as the others, but its history ends before the requested revision.
	Short bool
	// Ambiguous means that healthy members may give different answers: a compaction at this revision has left no key,
	// and the hash depends on whether a member has applied it. Equal hashes still show that the histories are equal.
	Ambiguous bool
	// Err is set if the member did not answer. Hash is then invalid.
	Err error
}

// SetSums stores the hashes of a peer's response: the fields hash and hash_with_bump.
func (a *Answer) SetSums(hash, withBump uint32) {
	if a.Sum, a.WithoutBump = hash, 0; withBump != 0 {
		a.Sum, a.WithoutBump = withBump, hash
	}
}

// SameSum reports whether two answers have the same hash, with or without the entry of a bump.
func (a Answer) SameSum(b Answer) bool {
	return a.Sum == b.Sum || cmp.Or(a.WithoutBump, a.Sum) == cmp.Or(b.WithoutBump, b.Sum)
}

func (a Answer) String() string {
	switch {
	case a.Err != nil:
		return fmt.Sprintf("%s: no answer: %v", a.Member, a.Err)
	case a.Short:
		return fmt.Sprintf("%s: its history ends before revision %d", a.Member, a.Revision)
	}
	return fmt.Sprintf("%s: hash %08x up to revision %d, compacted at %d", a.Member, a.Sum, a.Revision, a.CompactRevision)
}

// Verdict is the result of a comparison.
type Verdict struct {
	Answers []Answer
	// Compared is the number of answers that could be compared. Hashes are comparable only if their compacted revisions are equal, so the
	// hashes with the most frequent compacted revision are compared.
	Compared int
	// Differing contains the members outside the majority, sorted by ID. It is empty if all members are equal, and in a tie.
	Differing []Participant
	// Healthy contains the members of the majority. If all compared members are equal, it contains all of them.
	Healthy []Participant
	// Tie means that the answers differ, and that no hash has a majority of the whole cluster.
	Tie bool
}

// Equal reports whether all compared histories are equal.
func (v Verdict) Equal() bool { return !v.Tie && len(v.Differing) == 0 }

// Complete reports whether every member could be compared.
func (v Verdict) Complete() bool { return v.Compared == len(v.Answers) }

// healing returns the number of members that have answered with ErrHealing or ErrDamaged.
func (v Verdict) healing() (n int) {
	for _, a := range v.Answers {
		if errors.Is(a.Err, ErrHealing) || errors.Is(a.Err, ErrDamaged) {
			n++
		}
	}
	return n
}

// MajorityHash returns the revision and the hash of the majority, or 0 and 0 if there is no majority.
func (v Verdict) MajorityHash() (rev int64, sum uint32) {
	for _, a := range v.Answers {
		if len(v.Healthy) > 0 && a.Member == v.Healthy[0] {
			return a.Revision, a.Sum
		}
	}
	return 0, 0
}

// Detail returns a description of all answers.
func (v Verdict) Detail() string {
	lines := make([]string, len(v.Answers))
	for i, a := range v.Answers {
		lines[i] = a.String()
	}
	return strings.Join(lines, "; ")
}

// content is the part of an answer that must be equal on all members.
type content struct {
	sum       uint32
	short     bool
	compacted int64 // only for judgeCompacted
}

// Judge compares the answers of all members of a cluster. Members that did not answer must be included, with Err set. A majority means a
// majority of the whole cluster: if only three of five members answer, two equal histories are not a majority over the third one.
func Judge(answers []Answer) Verdict {
	answers = withoutAmbiguous(answers)
	v := Verdict{Answers: answers}
	compacted, ok := commonCompacted(answers)
	if !ok {
		return v
	}
	// A member that has both hashes shows which hashes of the other members stand for the same changes.
	withoutBump := map[uint32]uint32{}
	for _, a := range answers {
		if a.WithoutBump != 0 {
			withoutBump[a.Sum] = a.WithoutBump
		}
	}
	groups := map[content][]Participant{}
	for _, a := range answers {
		if a.Err != nil || !a.Short && a.CompactRevision != compacted {
			continue
		}
		v.Compared++
		key := content{sum: cmp.Or(withoutBump[a.Sum], a.Sum)}
		if a.Short {
			key = content{short: true}
		}
		groups[key] = append(groups[key], a.Member)
	}
	return v.decide(groups)
}

// decide completes a verdict. Each group has the members with the same answer.
func (v Verdict) decide(groups map[content][]Participant) Verdict {
	if len(groups) <= 1 {
		for _, members := range groups {
			v.Healthy = members
		}
		return v
	}
	for key, members := range groups {
		if len(members) > len(v.Answers)/2 && !key.short {
			v.Healthy = members
		}
	}
	if v.Healthy == nil {
		v.Tie = true
		return v
	}
	for key, members := range groups {
		if members[0] != v.Healthy[0] {
			v.Differing = append(v.Differing, groups[key]...)
		}
	}
	slices.SortFunc(v.Differing, func(a, b Participant) int { return strings.Compare(a.String(), b.String()) })
	return v
}

// withoutAmbiguous returns the answers, in which ambiguous hashes that differ from the most frequent one count as
// missing.
func withoutAmbiguous(answers []Answer) []Answer {
	if !slices.ContainsFunc(answers, func(a Answer) bool { return a.Ambiguous }) {
		return answers
	}
	// This includes the answers that arrived before the compaction was committed, and so are not marked.
	affected := func(a Answer) bool { return a.Err == nil && !a.Short && a.CompactRevision < a.Revision }
	common, most := Answer{}, 0
	for _, a := range answers {
		count := 0
		for _, b := range answers {
			if affected(a) && affected(b) && a.SameSum(b) {
				count++
			}
		}
		if count > most {
			common, most = a, count
		}
	}
	answers = slices.Clone(answers)
	for i, a := range answers {
		if affected(a) && !a.SameSum(common) {
			answers[i].Err = ErrNotComparable
		}
	}
	return answers
}

// commonCompacted returns the most frequent compacted revision in the answers. If several are equally frequent, it returns the highest one.
func commonCompacted(answers []Answer) (compacted int64, ok bool) {
	count := map[int64]int{}
	for _, a := range answers {
		if a.Err == nil && !a.Short {
			count[a.CompactRevision]++
		}
	}
	best := 0
	for at, n := range count {
		if n > best || n == best && at > compacted {
			compacted, best = at, n
		}
	}
	return compacted, best > 0
}
