package inspect

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

const (
	// mostGroups and mostPrefixBytes limit the number of groups and the total size of their prefixes. If a limit is exceeded, several groups
	// are folded into one.
	mostGroups      = 100_000
	mostPrefixBytes = 32 << 20
)

// groups sums up the space of keys by prefix. With depth 2, keys on the left count in the groups on the right:
//
//	/registry/pods/default/a    /registry/pods/default/
//	/registry/pods/default/b    /registry/pods/default/
//	/registry/minions/n1        /registry/minions/n1      a single key is a group of its own
//	/lock                       /lock
//
// If there are too many groups, those below a common prefix are folded into one group: either only the single keys directly below the
// prefix, or all keys below it. Keys that are added later count in the folded group, too. So every key counts in exactly one group, and
// every sum is complete.
type groups struct {
	base         []byte // the prefix that all keys have in common
	depth        int    // number of levels below base; reduced if there are too many groups
	initialDepth int    // the initial value of depth
	maxGroups    int

	byPrefix    map[string]*group
	prefixBytes int
	folded      bool // some groups are folded
	all         group
	levels      []int // buffer for levelsOf
}

// group is the space that a group of keys takes. The fields have the same meaning as in inspectpb.Usage.
type group struct {
	keys, liveBytes, history, historyBytes, writes, modRevision int64
	// foldedKeys is set if the single keys directly below the prefix were folded into this group. closed is set if all keys below the
	// prefix were.
	foldedKeys, closed bool
}

func newGroups(base []byte, depth int) *groups {
	return &groups{base: base, depth: depth, initialDepth: depth, maxGroups: mostGroups, byPrefix: map[string]*group{}}
}

// levelsOf returns the groups in which a name may count, as the lengths of their prefixes in ascending order. The first prefix is the one
// that all keys have in common. The name counts in the last group, unless that group was folded into another one.
func (g *groups) levelsOf(name []byte) []int {
	g.levels = parts(append(g.levels[:0], len(g.base)), name, len(g.base), g.depth)
	return g.levels
}

// add counts a change.
func (g *groups) add(c *mvcc.Stored) {
	change := group{writes: 1, modRevision: c.Rev.Main}
	if c.Present {
		change.keys, change.liveBytes = 1, c.Bytes
	} else {
		change.history, change.historyBytes = 1, c.Bytes
	}
	g.all.add(&change)
	g.at(g.prefixOf(c.Key)).add(&change)
	for len(g.byPrefix) > g.maxGroups || g.prefixBytes > mostPrefixBytes && len(g.byPrefix) > 1 {
		g.fold()
	}
}

func (g *groups) prefixOf(name []byte) []byte {
	levels := g.levelsOf(name)
	last := len(levels) - 1
	own := name[:levels[last]]
	if g.folded && last > 0 {
		single := !bytes.HasSuffix(own, []byte("/"))
		for i, end := range levels[:last] {
			if u := g.byPrefix[string(name[:end])]; u != nil && (u.closed || u.foldedKeys && single && i == last-1) {
				return name[:end]
			}
		}
	}
	return own
}

func (g *groups) at(prefix []byte) *group {
	u := g.byPrefix[string(prefix)]
	if u == nil {
		u = &group{}
		g.byPrefix[string(prefix)] = u
		g.prefixBytes += len(prefix)
	}
	return u
}

func (u *group) add(v *group) {
	u.keys += v.keys
	u.liveBytes += v.liveBytes
	u.history += v.history
	u.historyBytes += v.historyBytes
	u.writes += v.writes
	u.modRevision = max(u.modRevision, v.modRevision)
}

// siblings identifies the groups one level below a prefix. They are either single keys or prefixes themselves.
type siblings struct {
	parent string
	single bool
}

// fold reduces the number of groups. Usually, it merges the largest set of siblings into their parent. If even this set contains less than
// a quarter of all groups, fold removes the lowest level of all groups instead.
func (g *groups) fold() {
	counts := map[siblings]int{}
	var largest siblings
	for prefix := range g.byPrefix {
		if s, ok := g.siblingsOf(prefix); ok {
			counts[s]++
			if more := counts[s] - counts[largest]; more > 0 || more == 0 && s.parent < largest.parent {
				largest = s
			}
		}
	}
	g.folded = true
	if counts[largest] < len(g.byPrefix)/4 && g.depth > 1 {
		g.depth--
		g.merge(func(prefix string) (into string, ok bool) {
			levels := g.levelsOf([]byte(prefix))
			end := levels[len(levels)-1]
			return prefix[:end], end < len(prefix)
		})
		return
	}
	g.merge(func(prefix string) (into string, ok bool) {
		if largest.single {
			s, ok := g.siblingsOf(prefix)
			return largest.parent, ok && s == largest
		}
		return largest.parent, prefix != largest.parent && strings.HasPrefix(prefix, largest.parent)
	})
	parent := g.at([]byte(largest.parent))
	parent.foldedKeys, parent.closed = true, parent.closed || !largest.single
}

// siblingsOf returns the set of siblings to which a group belongs. It returns false for the top group, which has no siblings.
func (g *groups) siblingsOf(prefix string) (siblings, bool) {
	levels := g.levelsOf([]byte(prefix))
	if len(levels) < 2 {
		return siblings{}, false
	}
	return siblings{prefix[:levels[len(levels)-2]], !strings.HasSuffix(prefix, "/")}, true
}

// merge moves groups into other groups. For each group, the function parent returns the prefix of its new group, or false if the group
// stays as it is.
func (g *groups) merge(parent func(prefix string) (string, bool)) {
	for _, prefix := range slices.Collect(maps.Keys(g.byPrefix)) {
		if to, ok := parent(prefix); ok {
			u := g.byPrefix[prefix]
			delete(g.byPrefix, prefix)
			g.prefixBytes -= len(prefix)
			g.at([]byte(to)).add(u)
		}
	}
}

// largest returns the largest groups, in descending order, and the sum of all others.
func (g *groups) largest(limit int) (first []*inspectpb.Usage, rest *inspectpb.Usage) {
	prefixes := slices.Collect(maps.Keys(g.byPrefix))
	size := func(prefix string) int64 { return g.byPrefix[prefix].liveBytes + g.byPrefix[prefix].historyBytes }
	slices.SortFunc(prefixes, func(a, b string) int { return cmp.Or(cmp.Compare(size(b), size(a)), strings.Compare(a, b)) })
	var others group
	for i, prefix := range prefixes {
		u := g.byPrefix[prefix]
		if i >= limit {
			others.add(u)
			continue
		}
		shown := u.usage()
		shown.Prefix = []byte(prefix)
		shown.Folded = u.foldedKeys || g.depth < g.initialDepth && len(g.levelsOf(shown.Prefix)) > g.depth && strings.HasSuffix(prefix, "/")
		if utf8.ValidString(prefix) {
			shown.Label = Label(prefix)
		}
		first = append(first, shown)
	}
	return first, others.usage()
}

func (u *group) usage() *inspectpb.Usage {
	return &inspectpb.Usage{
		Keys: u.keys, LiveBytes: u.liveBytes, History: u.history, HistoryBytes: u.historyBytes, Writes: u.writes, ModRevision: u.modRevision,
	}
}
