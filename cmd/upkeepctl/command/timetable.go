package command

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

// timetable finds the revisions of points, in a cluster or in a file.
type timetable struct {
	table times.Table
	now   time.Time
	// isFile means that the cluster may have continued after the last revision of the table.
	isFile bool
}

func timesOfFile(table times.Table) timetable {
	return timetable{table: table, now: time.Now(), isFile: true}
}

// timesFor returns the times of a cluster, if one of the points needs them.
func (a *app) timesFor(ctx context.Context, client *clientv3.Client, points ...point) (timetable, error) {
	var hasTime, hasAgo bool
	for _, p := range points {
		hasTime = hasTime || p.isTime
		hasAgo = hasAgo || p.isAgo()
	}
	if !hasTime {
		return timetable{}, nil
	}
	t, err := a.clusterTimes(ctx, client, 0)
	if err == nil && hasAgo {
		t.now = a.leaderClock(ctx, client, t.now)
	}
	return t, err
}

// clusterTimes returns the times of the revisions from first on.
func (a *app) clusterTimes(ctx context.Context, client *clientv3.Client, first int64) (timetable, error) {
	ctx, cancel := context.WithTimeout(ctx, a.opts.commandTimeout)
	defer cancel()
	member := inspectpb.NewInspectClient(client.ActiveConnection())
	return timesOfMember(member.Times(ctx, &inspectpb.TimesRequest{MinRevision: first}))
}

func timesOfMember(resp *inspectpb.TimesResponse, err error) (timetable, error) {
	if status.Code(err) == codes.Unimplemented {
		return timetable{}, errors.New("this server does not know the times of its revisions; use a revision")
	}
	return timetable{table: times.FromProto(resp), now: time.Unix(0, resp.GetMember().GetTime())}, err
}

// leaderClock returns the time of a member, unless the clock of the leader, which dates the revisions, clearly differs.
// Only root may ask for that clock.
func (a *app) leaderClock(ctx context.Context, client *clientv3.Client, ofMember time.Time) time.Time {
	ctx, cancel := context.WithTimeout(ctx, a.opts.commandTimeout)
	defer cancel()
	asked := time.Now()
	resp, _ := upkeeppb.NewUpkeepClient(client.ActiveConnection()).Status(ctx, &upkeeppb.StatusRequest{})
	for _, f := range resp.GetMembers() {
		ofLeader := time.Unix(0, f.Time)
		if f.IsLeader && f.Time != 0 && ofLeader.Sub(ofMember).Abs() > times.Tolerance+time.Since(asked) {
			return ofLeader
		}
	}
	return ofMember
}

// revisionAt returns the revision of a point. For a time, this is the state when its second began.
func (t timetable) revisionAt(p point) (int64, error) {
	if !p.isTime {
		return p.revision, nil
	}
	return t.before(p.moment(t.now))
}

// revisionsOf returns the first and the last revision of an interval. If it has no writes, last is less than first.
func (t timetable) revisionsOf(i interval) (first, last int64, err error) {
	first, last = i.first.revision, i.last.revision
	if i.first.isTime {
		if first, err = t.before(i.first.moment(t.now)); err != nil {
			return 0, 0, err
		}
		first++
	}
	switch {
	case i.last.isAgo() && i.last.ago == 0 && !t.isFile: // whatever the clocks say
		last = t.table.Current
	case i.last.isTime:
		last, err = t.before(i.last.moment(t.now).Add(time.Second))
	}
	return first, last, err
}

func (t timetable) before(at time.Time) (int64, error) {
	if _, end := t.table.Of(t.table.Current); t.isFile && end != 0 && at.Unix() > end {
		return 0, fmt.Errorf("the source ends before %s, with revision %d from %s; use this revision",
			times.Text(at.Unix()), t.table.Current, times.Text(end))
	}
	return t.table.Before(at, t.now)
}
