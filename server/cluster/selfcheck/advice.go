package selfcheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
)

// holdReason says why a member is held, and which steps end the hold. The operator in tests/simulation follows them.
type holdReason struct {
	err error
	// gist is the text without the revisions, which change all the time. The log has a line whenever it changes.
	gist string
}

const (
	forcedCluster = "a cluster that --force-new-cluster has made from this one"
	forceThis     = "stop all other members, " + lineage.AskAgain
)

func (c *Checker) besideWriter(s joining.Survey) holdReason {
	reason := c.withChoice(fmt.Sprintf("%s runs in %s. %s", s.Writer, forcedCluster, s.Revisions))
	reason.gist = c.keepOld()
	return reason
}

func (c *Checker) besideUnreachable(urls []string) holdReason {
	return c.withChoice(fmt.Sprintf("%s may still run at %s, but does not answer. If that cluster has stopped, "+
		"restart this member", forcedCluster, strings.Join(urls, ", ")))
}

func (c *Checker) besideStopped() holdReason {
	return c.withChoice(fmt.Sprintf("it has met %s. It continues once that cluster has taken no writes for %v",
		forcedCluster, successorPatience))
}

func besideUnidentified(urls []string) holdReason {
	err := fmt.Errorf("this member takes no writes, because a cluster with the same ID runs at %s, and does not say "+
		"whether it was forced. It may have another --join-token-file. To keep this side, stop the member at that "+
		"address", strings.Join(urls, ", "))
	return holdReason{err, err.Error()}
}

// withChoice adds the steps for keeping either side to the cause of a hold.
func (c *Checker) withChoice(cause string) holdReason {
	err := fmt.Errorf("this member takes no writes, because %s. To keep the forced cluster, stop this member, move "+
		"--data-dir %q away, and add it there. %s", cause, c.Notes.Dir.Root, c.keepOld())
	return holdReason{err, err.Error()}
}

// keepOld returns the steps after which no successor that this member remembers holds it again.
func (c *Checker) keepOld() string {
	successors := c.Successors()
	forced := slices.Compact(slices.Sorted(maps.Values(successors)))
	stop := "To keep the old cluster, stop the members at " + strings.Join(successors.URLs(), ", ")
	voters := c.voterIDs()
	left := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return slices.Contains(forced, id) })
	if len(voters) > 0 && len(left) <= len(voters)/2 {
		return stop + ". The old cluster has no majority without them, so " + forceThis
	}
	var commands []string
	for _, id := range forced {
		commands = append(commands, cmdline.Ctl("member remove", identity.Hex(id)))
	}
	return fmt.Sprintf("%s, wait until this member continues, and run %s. If most of the old voters are lost, do not "+
		"wait, but %s", stop, strings.Join(commands, " and "), forceThis)
}

// report logs the reason for a hold when it changes, and the end of the hold.
func (v *successorWatch) report(reason holdReason) {
	switch {
	case reason.gist == v.reported.gist:
	case reason.err != nil:
		v.Self.Logger.Error("there are two clusters", zap.Error(reason.err))
	case len(v.Successors()) > 0:
		v.Self.Logger.Warn("this member continues, but waits again if the forced cluster takes writes",
			zap.String("advice", v.keepOld()))
	default:
		v.Self.Logger.Warn("this member continues, because the other cluster no longer holds it")
	}
	v.reported = reason
}
