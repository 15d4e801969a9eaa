package maintenance

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// TestPlans runs scripts. These commands set the input of the planners:
//
//	members     the figures of all members in text format, with sizes in MiB, and their alarms
//	alarms      additional alarms
//	policy, state, retention, at (the time) and plain-log (the log must be plain)
//
// `plan` prints the steps according to the policy, `run` the steps of a requested run, and `way-out` the text for operators whose writes
// are refused.
func TestPlans(t *testing.T) {
	datadriven.Walk(t, "testdata/plans", func(t *testing.T, path string) {
		in := PlanInput{Now: time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC), Policy: &schedulepb.Policy{}, State: &schedulepb.State{}}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			parse := func(text string, m proto.Message) {
				if err := prototext.Unmarshal([]byte(text), m); err != nil {
					d.Fatalf(t, "%q: %v", text, err)
				}
			}
			switch d.Cmd {
			case "members":
				in.Members, in.Alarms = nil, nil
				for line := range strings.Lines(d.Input) {
					f := &schedulepb.Figures{}
					parse(line, f)
					if f.DiskFree == 0 {
						f.DiskFree = 1 << 20
					}
					for _, mib := range []*int64{&f.File, &f.InUse, &f.Quota, &f.DiskFree} {
						*mib <<= 20
					}
					in.Members = append(in.Members, f)
					in.Alarms = append(in.Alarms, alarmsOf(f)...)
				}
			case "alarms":
				for line := range strings.Lines(d.Input) {
					a := &pb.AlarmMember{}
					parse(line, a)
					in.Alarms = append(in.Alarms, a)
				}
			case "policy":
				in.Policy = &schedulepb.Policy{}
				parse(d.Input, in.Policy)
			case "state":
				in.State = &schedulepb.State{}
				parse(d.Input, in.State)
				for _, o := range in.State.Outcomes { // convert the times, which the script gives in minutes before now
					o.Begun, o.Ended = ago(in.Now, o.Begun), ago(in.Now, o.Ended)
					for _, p := range o.Details {
						if o.Kind == schedulepb.Kind_DEFRAG { // its details are not times
							continue
						}
						minutes, _ := strconv.ParseInt(p.Value, 10, 64)
						p.Value = strconv.FormatInt(ago(in.Now, minutes), 10)
					}
				}
			case "retention":
				in.Retention = Retained{Configured: true}
				d.ScanArgs(t, "revision", &in.Retention.Revision)
			case "plain-log":
				in.PlainLog = true
			case "at":
				at, err := time.Parse(time.DateTime, d.Input)
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				in.Now = at
			case "way-out":
				relief, _, _ := strings.Cut(WayOut(in), "\nTo prevent")
				return cmdline.Plain(relief)
			case "plan":
				return cmdline.Plain(steps(in, slices.Concat(RecoverPlanner{}.Plan(in), DefragPlanner{}.Plan(in),
					MembersPlanner{}.Plan(in), CheckPlanner{}.Plan(in), BackupPlanner{}.Plan(in))))
			case "run":
				asked := in
				asked.Run = &schedulepb.Run{}
				parse(d.Input, asked.Run)
				var planner Planner = DefragPlanner{}
				switch asked.Run.Kind {
				case schedulepb.Kind_RECOVER:
					planner = RecoverPlanner{}
				case schedulepb.Kind_CHECK:
					planner = CheckPlanner{}
				case schedulepb.Kind_MEMBERS:
					planner = MembersPlanner{}
				}
				return cmdline.Plain(steps(asked, planner.Plan(asked)))
			default:
				d.Fatalf(t, "unknown command %q", d.Cmd)
			}
			return ""
		})
	})
}

// alarmsOf returns the alarms that the figures of a member contain.
func alarmsOf(f *schedulepb.Figures) (out []*pb.AlarmMember) {
	if f.NoSpace {
		out = append(out, &pb.AlarmMember{MemberID: f.Member, Alarm: pb.AlarmType_NOSPACE})
	}
	if f.Corrupt {
		out = append(out, &pb.AlarmMember{MemberID: f.Member, Alarm: pb.AlarmType_CORRUPT})
	}
	return out
}

func ago(now time.Time, minutes int64) int64 {
	return now.Add(-time.Duration(minutes) * time.Minute).UnixNano()
}

func steps(in PlanInput, plan []Proposal) string {
	var out strings.Builder
	for _, p := range plan {
		if p.Fail != "" {
			reason, _, _ := strings.Cut(p.Fail, "\n") // package advice tests the rest
			fmt.Fprintf(&out, "fail: %s\n", reason)
			continue
		}
		name := "-"
		for _, f := range in.Members {
			if f.Member == p.Member {
				name = f.Name
			}
		}
		fmt.Fprintf(&out, "%s %s: %s\n", KindName(p.Kind), name, p.Reason)
		if p.Blocked != "" {
			fmt.Fprintf(&out, "    not now: %s\n", p.Blocked)
		}
		if !p.NextAt.IsZero() {
			fmt.Fprintf(&out, "    again at %s\n", p.NextAt.UTC().Format(time.DateTime))
		}
	}
	return out.String()
}
