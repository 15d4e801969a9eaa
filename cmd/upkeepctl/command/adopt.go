package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/etcdrelease"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

func newAdopt(a *app) *cobra.Command {
	var endpoints []string
	cmd := &cobra.Command{
		Use:   "adopt --plan {endpoints}",
		Args:  noArguments,
		Short: "Shows how to replace the members of a running etcd cluster with Upkeep",
		Long: `Shows the order in which to replace the members of a running etcd cluster with
Upkeep, and the problems to fix first. It changes nothing. Run it again after
each member. docs/changing-over.md describes the steps.`,
	}
	cmd.Flags().StringSliceVar(&endpoints, "plan", nil, "client URLs of the cluster; one is enough")
	_ = cmd.MarkFlagRequired("plan")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if _, err := a.settings(cmd); err != nil {
			return err
		}
		found, err := a.surveyCluster(cmd, endpoints)
		if err != nil {
			return err
		}
		obstacles := found.obstacles()
		fmt.Fprint(a.connection.To(endpoints).Writer(a.out), found.steps(), list("Warnings:", found.warnings()),
			list("Fix these problems first:", obstacles))
		if len(obstacles) > 0 {
			return fail(exitError, errors.New("the cluster is not ready for the next step"))
		}
		return nil
	}
	return cmd
}

// survey is the state of a cluster as reported by its members.
type survey struct {
	members []surveyed
	alarms  []*etcdserverpb.AlarmMember
}

// surveyed is the state of one member. A member that was never started has its ID as name, and no url. If the member
// did not answer, only name, url, isLearner and absent are valid.
type surveyed struct {
	name, url, version  string
	isUpkeep            bool
	isLeader, isLearner bool
	applied             uint64
	downgrading         bool
	absent              string // why the member could not be queried; "" if it answered
}

// surveyCluster gets the list of members from one of the endpoints, and then queries each member.
func (a *app) surveyCluster(cmd *cobra.Command, endpoints []string) (found survey, err error) {
	err = a.callAt(cmd, endpoints, func(ctx context.Context, client *clientv3.Client) error {
		members, err := client.MemberList(ctx)
		if err != nil {
			return err
		}
		alarms, err := client.AlarmList(ctx)
		if err != nil {
			return err
		}
		found.alarms = alarms.Alarms
		for _, m := range members.Members {
			one := surveyed{name: cmp.Or(m.Name, fmt.Sprintf("%x", m.ID)), isLearner: m.IsLearner}
			if len(m.ClientURLs) == 0 {
				one.absent = "was added and has not been started yet"
			} else {
				one.url = m.ClientURLs[0]
				if err := a.callAt(cmd, m.ClientURLs[:1], one.ask); err != nil {
					one.absent = "does not answer: " + err.Error()
				}
			}
			found.members = append(found.members, one)
		}
		return nil
	})
	return found, err
}

// ask queries the member and stores the answers.
func (m *surveyed) ask(ctx context.Context, client *clientv3.Client) error {
	said, err := client.Status(ctx, m.url)
	if err != nil {
		return err
	}
	m.version, m.applied = said.Version, said.RaftAppliedIndex
	m.isLeader, m.downgrading = said.Leader == said.Header.MemberId, said.DowngradeInfo.GetEnabled()
	m.isUpkeep, err = runsUpkeep(ctx, client)
	return err
}

// runsUpkeep reports whether a member runs Upkeep. To find out, it makes a call that etcd does not support.
func runsUpkeep(ctx context.Context, client *clientv3.Client) (bool, error) {
	_, err := upkeeppb.NewUpkeepClient(client.ActiveConnection()).GetPolicy(ctx, &upkeeppb.GetPolicyRequest{})
	switch status.Code(err) {
	case codes.Unimplemented:
		return false, nil
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return false, err
	}
	return true, nil
}

// steps lists the members that run etcd in the order in which to replace them. The leader comes last, so that
// leadership moves only once.
func (s survey) steps() string {
	var theirs []surveyed
	var ours []string
	for _, m := range s.members {
		switch {
		case m.isUpkeep:
			ours = append(ours, m.name)
		case m.absent == "":
			theirs = append(theirs, m)
		}
	}
	slices.SortStableFunc(theirs, func(a, b surveyed) int {
		switch {
		case a.isLeader == b.isLeader:
			return strings.Compare(a.name, b.name)
		case a.isLeader:
			return 1
		}
		return -1
	})
	var lines []string
	for _, m := range theirs {
		line := fmt.Sprintf("%s, etcd %s at %s", m.name, m.version, m.url)
		if m.isLeader {
			line += " (the leader)"
		}
		lines = append(lines, line)
	}
	text := list("Replace these members one at a time: stop etcd, and start Upkeep on the same directory with the same flags.", lines)
	if len(lines) == 0 {
		text = "No member runs etcd.\n"
	}
	if len(ours) > 0 {
		slices.Sort(ours)
		text += "Upkeep runs on " + strings.Join(ours, ", ") + ".\n"
	}
	return text
}

// warnings lists the risks that depend on how clients use the cluster.
func (s survey) warnings() (out []string) {
	for _, m := range s.members {
		if warning := etcdrelease.OlderRules(m.name, m.version); warning != "" {
			out = append(out, warning)
		}
	}
	return out
}

// lagEntries is how many log entries a member may lack and still count as caught up.
const lagEntries = 1000

// obstacles lists the problems to fix before another member is stopped.
func (s survey) obstacles() []string {
	var out []string
	voters, newest := 0, uint64(0)
	for _, m := range s.members {
		newest = max(newest, m.applied)
		if !m.isLearner {
			voters++
		}
	}
	for _, m := range s.members {
		var major, minor int
		_, _ = fmt.Sscanf(m.version, "%d.%d", &major, &minor) // anything that is not a version yields 0.0
		switch {
		case m.absent != "":
			out = append(out, m.name+" "+m.absent)
		case major == 3 && minor == 4:
			out = append(out, fmt.Sprintf("%s runs version %s: stop all members, then start Upkeep on their directories", m.name, m.version))
		case major != 3 || minor < oldestMinor || minor > newestMinor:
			out = append(out, fmt.Sprintf("%s runs version %s; Upkeep works in one cluster with etcd 3.%d to 3.%d", m.name, m.version, oldestMinor, newestMinor))
		case m.applied+lagEntries < newest:
			out = append(out, fmt.Sprintf("%s lags by %d log entries", m.name, newest-m.applied))
		}
	}
	if slices.ContainsFunc(s.members, func(m surveyed) bool { return m.downgrading }) {
		out = append(out, "a downgrade is enabled; complete it, or cancel it with "+cmdline.Ctl("downgrade cancel"))
	}
	if len(s.alarms) > 0 {
		out = append(out, strings.TrimSpace(activeAlarms(s.alarms)))
	}
	if voters < 3 {
		out = append(out, fmt.Sprintf("the cluster has only %d voting members, so writes are blocked while one of them restarts", voters))
	}
	return out
}

// list formats lines as a numbered list under a heading. It returns "" if lines is empty.
func list(heading string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	text := heading + "\n"
	for i, line := range lines {
		text += fmt.Sprintf("%2d  %s\n", i+1, line)
	}
	return text
}
