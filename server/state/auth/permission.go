package auth

import (
	"bytes"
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

// intervals is a set of keys. They are sorted, disjoint and not adjacent: intervals[i].end < intervals[i+1].begin.
type intervals []interval

// add adds an interval, which must not begin before any that was added earlier.
func (s *intervals) add(next interval) {
	all := *s
	switch last := len(all) - 1; {
	case last < 0 || !reaches(all[last].end, next.begin):
		*s = append(all, next)
	case compareEnds(next.end, all[last].end) > 0:
		all[last].end = next.end
	}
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

// compareRanges orders permissions by the beginning of their range, and then by its end. The end matters only for a
// reversed range, which old versions of etcd have stored. But all members must allow the same writes even then.
func compareRanges(a, b *authpb.Permission) int {
	if order := bytes.Compare(a.Key, b.Key); order != 0 {
		return order
	}
	return compareEnds(intervalOf(a.Key, a.RangeEnd).end, intervalOf(b.Key, b.RangeEnd).end)
}

// unionOf returns the union of permissions. It sorts its argument.
func unionOf(granted []*authpb.Permission) *permissions {
	slices.SortFunc(granted, compareRanges)
	p := &permissions{}
	for _, g := range granted {
		keys := intervalOf(g.Key, g.RangeEnd)
		switch g.PermType {
		case authpb.Permission_READ:
			p.read.add(keys)
		case authpb.Permission_WRITE:
			p.write.add(keys)
		case authpb.Permission_READWRITE:
			p.read.add(keys)
			p.write.add(keys)
		}
		// Other types grant nothing. Like etcd, the store accepts them.
	}
	return p
}
