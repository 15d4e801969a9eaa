package schedule

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/limits"
)

// Limits are part of the schedule for compatibility with earlier releases, which do not know limits. An earlier release refuses the command
// that sets a limit, because the command is unknown. If it receives a state with limits, it preserves them. If limits had their own kind of
// log entry, earlier releases could not start.

// maxLimits is the maximum number of limits. It is bounded because each limit has its own metrics.
const maxLimits = 1000

// setLimit changes one limit and returns the new limit, or nil if it was removed.
func (c *change) setLimit(s *schedulepb.SetLimit) (any, error) {
	limit := &schedulepb.Limit{Prefix: s.Prefix}
	if s.User != "" {
		limit = &schedulepb.Limit{User: s.User}
	}
	at, found := slices.BinarySearchFunc(c.Limits, limit, compareLimits)
	if found {
		limit = proto.CloneOf(c.Limits[at])
		c.Limits = slices.Delete(c.Limits, at, at+1)
	}
	set := func(bound *int64, to *int64) {
		if to != nil {
			*bound = max(*to, 0)
		}
	}
	set(&limit.Writes, s.Writes)
	set(&limit.Reads, s.Reads)
	if s.User == "" {
		set(&limit.Bytes, s.Bytes)
		set(&limit.Keys, s.Keys)
	}
	bounded := limit.Bytes > 0 || limit.Keys > 0 || limit.Writes > 0 || limit.Reads > 0
	switch {
	case bounded && len(c.Limits) >= maxLimits:
		return nil, ErrTooManyLimits
	case bounded:
		c.Limits = slices.Insert(c.Limits, at, limit)
	case found:
		limit = nil
	default:
		return nil, ErrNoLimit
	}
	c.event(&schedulepb.Event{Type: schedulepb.Event_NOTE, Reason: limitEvent(s, limit)})
	return limit, nil
}

// compareLimits orders the limits of users before those of prefixes.
func compareLimits(a, b *schedulepb.Limit) int {
	if a.User == "" || b.User == "" {
		return cmp.Or(-strings.Compare(a.User, b.User), bytes.Compare(a.Prefix, b.Prefix))
	}
	return strings.Compare(a.User, b.User)
}

func limitEvent(s *schedulepb.SetLimit, limit *schedulepb.Limit) string {
	name := limits.Name(&schedulepb.Limit{Prefix: s.Prefix, User: s.User})
	if limit == nil {
		return "the limit of " + name + " was removed"
	}
	return "the limit of " + name + " is now " + limits.Bounds(limit)
}
