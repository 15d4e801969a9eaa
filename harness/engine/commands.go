package engine

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// A command gets the whole cluster only if it needs several of its parts.
type (
	commandFunc func(*Cluster, context.Context, verbs.Command) (string, error)
	fleetFunc   func(context.Context, *fleet.Fleet, verbs.Command) (string, error)
	memberFunc  func(context.Context, *fleet.Fleet, *fleet.Member, verbs.Command) (string, error)
)

// commands are the same for virtual members and for processes, unless their kind has its own version.
var commands = map[string]commandFunc{
	"status": func(c *Cluster, ctx context.Context, _ verbs.Command) (string, error) {
		return Table(c.status(ctx), humanize.Bytes), nil
	},
	"reset": reset, "timeline": timeline, "expect": expect, "check": check,

	"client": addClient, "crash": harm, "isolate": harm, "disconnect": harm, "fail": fail, "heal": heal,

	"start": onMember(startMember), "stop": onMember(stop), "restart": restart, "kill": onMember(kill),
	"pause": onMember(pause), "resume": onMember(resume), "wipe": onMember(wipe),
	"cut": onMember(cut), "join": onMember(join), "slow-link": onMember(slowLink), "narrow-link": onMember(narrowLink),

	"add": add, "promote": withMajority(onFleet(promote)), "remove": withMajority(remove), "lead": withMajority(lead),

	"alarm": withMajority(onFleet(alarm)), "disarm": withMajority(onFleet(disarm)),
	"compact": withMajority(onFleet(compact)), "snapshot": withMajority(saveSnapshot), "restore": restore,
}

func onFleet(do fleetFunc) commandFunc {
	return func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		return do(ctx, c.fleet, command)
	}
}

func onMember(do memberFunc) commandFunc {
	return func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		m, err := memberOf(c.fleet, command.Member)
		if err != nil {
			return "", err
		}
		return do(ctx, c.fleet, m, command)
	}
}

// withMajority is for commands that change the replicated state. The command returns an error if a majority is missing.
func withMajority(do commandFunc) commandFunc {
	return func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		if err := c.fleet.Majority(ctx); err != nil {
			return "", err
		}
		limited, cancel := context.WithTimeout(ctx, fleet.LongestChange)
		defer cancel()
		said, err := do(c, limited, command)
		if err != nil && ctx.Err() == nil && limited.Err() != nil {
			return "", verbs.Conflict("%s has not finished within %v; undo the faults of the disks and the network",
				command.Verb, fleet.LongestChange)
		}
		return said, err
	}
}

func notFound(format string, args ...any) error {
	return &verbs.Error{Code: http.StatusNotFound, Message: fmt.Sprintf(format, args...)}
}

// memberOf returns the member with the given number.
func memberOf(f *fleet.Fleet, number int) (*fleet.Member, error) {
	var names []string
	for _, m := range f.All() {
		if m.Number == number {
			return m, nil
		}
		names = append(names, m.Name)
	}
	return nil, notFound("there is no member %d; the members are %s", number, strings.Join(names, ", "))
}

func namesOf(members []*fleet.Member) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}

// runningMember is like memberOf, but returns an error if the member is stopped or paused.
func runningMember(f *fleet.Fleet, number int) (*fleet.Member, error) {
	m, err := memberOf(f, number)
	if err != nil {
		return nil, err
	}
	return m, m.MustRun()
}

// connectedMember is like runningMember, but also returns an error if the member is cut off.
func connectedMember(f *fleet.Fleet, number int) (*fleet.Member, error) {
	m, err := runningMember(f, number)
	if err == nil && f.CutOff(m) {
		err = verbs.Conflict("%s is cut off; join it first", m.Name)
	}
	return m, err
}

// peerOf returns the member at the other end of a link of m.
func peerOf(f *fleet.Fleet, m *fleet.Member, number int) (*fleet.Member, error) {
	if number == m.Number {
		return nil, verbs.Conflict("%s has no link to itself; name two members", m.Name)
	}
	return memberOf(f, number)
}
