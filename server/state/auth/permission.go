package auth

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/upkeep-kv/upkeep/proto/authpb"
)

// interval is the range of keys [begin, end). If end is nil, it has no upper bound.
type interval struct{ begin, end []byte }

// intervalOf returns the interval for a range in a request or a permission. An empty end means a
// single key, and "\x00" means all keys at or above key.
func intervalOf(key, end []byte) interval {
	switch {
	case len(end) == 0:
		return interval{key, append(slices.Clone(key), 0)}
	case len(end) == 1 && end[0] == 0:
		return interval{key, nil}
	}
	return interval{key, end}
}

// compareEnds compares two ends of intervals. nil is greater than all others.
func compareEnds(a, b []byte) int {
	switch {
	case a == nil && b == nil:
		return 0
	case a == nil:
		return 1
	case b == nil:
		return -1
	}
	return bytes.Compare(a, b)
}

// intervals is a set of keys. After merge, the intervals are sorted, disjoint and not adjacent: intervals[i].end < intervals[i+1].begin.
type intervals []interval

func (s *intervals) merge() {
	all := *s
	slices.SortFunc(all, func(a, b interval) int {
		return cmp.Or(bytes.Compare(a.begin, b.begin), compareEnds(a.end, b.end))
	})
	merged := all[:0]
	for _, next := range all {
		if n := len(merged); n > 0 && reaches(merged[n-1].end, next.begin) {
			if compareEnds(next.end, merged[n-1].end) > 0 {
				merged[n-1].end = next.end
			}
			continue
		}
		merged = append(merged, next)
	}
	*s = merged
}

// reaches reports whether there is no gap between the end of one interval and the start of a later one.
func reaches(end, begin []byte) bool { return end == nil || bytes.Compare(end, begin) >= 0 }

// holding returns the interval that contains key, and whether there is one.
func (s intervals) holding(key []byte) (interval, bool) {
	// Only the last interval that begins at or before key can contain it.
	at, found := slices.BinarySearchFunc(s, key, func(i interval, key []byte) int { return bytes.Compare(i.begin, key) })
	if !found {
		at--
	}
	if at < 0 || (s[at].end != nil && bytes.Compare(key, s[at].end) >= 0) {
		return interval{}, false
	}
	return s[at], true
}

// covers reports whether s contains every key in the range of a request. If the range is empty, because end is not
// after key, covers reports whether s contains key.
func (s intervals) covers(key, end []byte) bool {
	found, ok := s.holding(key)
	switch {
	case !ok:
		return false
	case len(end) == 0:
		return true
	case len(end) == 1 && end[0] == 0:
		return found.end == nil
	}
	return bytes.Compare(end, key) <= 0 || compareEnds(end, found.end) <= 0
}

// permissions is the union of the permissions of all roles of a user.
type permissions struct{ read, write intervals }

func (p *permissions) add(granted []*authpb.Permission) {
	for _, g := range granted {
		keys := intervalOf(g.Key, g.RangeEnd)
		switch g.PermType {
		case authpb.Permission_READ:
			p.read = append(p.read, keys)
		case authpb.Permission_WRITE:
			p.write = append(p.write, keys)
		case authpb.Permission_READWRITE:
			p.read = append(p.read, keys)
			p.write = append(p.write, keys)
		}
		// Other types grant nothing. Like etcd, the store accepts them.
	}
}

func (p *permissions) merge() {
	p.read.merge()
	p.write.merge()
}
