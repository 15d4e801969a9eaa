package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	upkeeppb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// WaitAlarm blocks until every running member has applied an alarm of this kind for m. If raised is false, it blocks
// until no running member has an alarm of this kind for m.
func (m *Member) WaitAlarm(kind pb.AlarmType, raised bool) {
	c := m.cluster
	c.t.Helper()
	m.mustRun("WaitAlarm")
	c.mustHaveQuorum("an alarm")
	c.Wait(fmt.Sprintf("alarm %v of %s to have raised=%v", kind, m.Name, raised), func() bool {
		return !slices.ContainsFunc(c.reachable(), func(other *Member) bool { return other.knowsAlarm(m, kind) != raised })
	})
}

// WaitAlarm blocks until an alarm of this kind is raised for some running member, and every running member has applied
// that alarm. It returns the member for which the alarm is raised.
func (c *Cluster) WaitAlarm(kind pb.AlarmType) *Member {
	c.t.Helper()
	c.mustHaveQuorum("an alarm")
	var of *Member
	c.Wait(fmt.Sprintf("alarm %v of any member", kind), func() bool {
		for _, m := range c.running() {
			if !slices.ContainsFunc(c.reachable(), func(other *Member) bool { return !other.knowsAlarm(m, kind) }) {
				of = m
				return true
			}
		}
		return false
	})
	return of
}

// RaiseAlarm raises an alarm for the member, as the member itself does when its database exceeds the quota or is found
// corrupt. It returns once every running member has applied the alarm. Disarm clears it.
func (m *Member) RaiseAlarm(kind pb.AlarmType) {
	c := m.cluster
	c.t.Helper()
	m.mustRun("RaiseAlarm")
	c.operate(fmt.Sprintf("raising alarm %v of %s", kind, m.Name), func(o fleet.Operator, ctx context.Context) error {
		return o.RaiseAlarm(ctx, m.core, kind)
	})
}

// knowsAlarm reports whether m has applied an alarm of this kind for the given member, which may be m itself. Both
// members must be running.
func (m *Member) knowsAlarm(subject *Member, kind pb.AlarmType) bool {
	id := subject.Server().ID()
	return slices.ContainsFunc(m.Server().Alarms(), func(a *upkeeppb.AlarmMember) bool {
		return a.MemberID == id && int32(a.Alarm) == int32(kind)
	})
}

// describeAlarms lists the alarms with the names of the members that they are about.
func describeAlarms(alarms []*upkeeppb.AlarmMember, members []*Member) string {
	if len(alarms) == 0 {
		return "no alarm"
	}
	var names []string
	for _, a := range alarms {
		of := fmt.Sprintf("%x, which is not running", a.MemberID)
		if m := memberByID(members, a.MemberID); m != nil {
			of = m.Name
		}
		names = append(names, fmt.Sprintf("alarm %v of %s", a.Alarm, of))
	}
	return strings.Join(names, ", ")
}
