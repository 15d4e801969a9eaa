package local

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Settings configures a cluster that is controlled by a program instead of a user at a terminal.
type Settings struct {
	// Founders is the number of members that Lead starts. Spare is the number of additional members, which have the
	// next numbers. To start one of them, first add it to the cluster or prepare its data directory, and then execute
	// the command "start".
	Founders, Spare int
	// BasePort is the first port, as in upkeep local; 0 selects free ports.
	BasePort int
	// DataDir is an existing, empty directory.
	DataDir string
	// Program is the path of the program that the members run, Upkeep or etcd; "" means this program.
	Program string
	// Virtual runs the members in this process and in virtual time. In that case, Program must be empty and Spare must
	// be 0.
	Virtual bool
	// Console handles the console's paths below /lab. If Console is nil, the console is not served at all.
	Console http.Handler
	// ConsoleAddress is the address of an earlier console. If its port is free, the new console has the same
	// address, so that open pages keep working. It may be "".
	ConsoleAddress string
	// Flags are passed to every member. FlagsFor maps the number of a member to additional flags for this member.
	Flags    []string
	FlagsFor map[int][]string
}

// Cluster is a running cluster. Its methods may be called concurrently.
type Cluster struct {
	verbs.Cluster
	members      *localcluster.Cluster
	console      *consoleServer
	releasePorts func()
	output       tail
	closing      sync.Once
}

// Member contains the fixed properties of a member.
type Member = localcluster.Member

// Lead starts a cluster and blocks until all founders serve clients.
func Lead(ctx context.Context, s Settings) (*Cluster, error) {
	c := &Cluster{releasePorts: func() {}}
	if err := c.start(ctx, s); err != nil {
		c.Close()
		return nil, fmt.Errorf("%s%w", c.Output(), err)
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context, s Settings) (err error) {
	plan := localcluster.Plan{
		Members: s.Founders + s.Spare, BasePort: s.BasePort, Dir: s.DataDir, Flags: s.Flags, Virtual: s.Virtual, Manual: true,
	}
	if s.BasePort == 0 {
		c.releasePorts, err = plan.ChoosePorts()
	} else {
		err = plan.CheckPorts()
	}
	if err != nil {
		return err
	}
	if s.Console != nil {
		if c.console, err = reopenConsoleServer(s.ConsoleAddress); err != nil {
			return err
		}
		c.console.config.Lab = s.Console
	}
	if plan.Members = s.Founders; s.Virtual {
		debug.SetGCPercent(gcPercent)
	}
	longest, err := longestAdvance()
	if err != nil {
		return err
	}
	c.members, err = localcluster.Start(localcluster.Config{
		Plan: plan, Spare: s.Spare, Program: s.Program, FlagsFor: s.FlagsFor, Out: &c.output,
		Environ: withoutSettings(memberEnv(os.Environ(), s.Founders+s.Spare)),
		Engine:  engine.Settings{Speed: 1, LongestAdvance: longest, KeepsData: !s.Virtual},
	})
	if err != nil {
		return err
	}
	c.Cluster = c.members
	c.console.start(c.members.Console())
	return c.members.AwaitAll(ctx)
}

// withoutSettings removes all settings of members from an environment, so that only their flags apply.
func withoutSettings(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(pair string) bool {
		return strings.HasPrefix(pair, "ETCD_") || strings.HasPrefix(pair, "UPKEEP_")
	})
}

// Members returns all members in order, including the spare ones.
func (c *Cluster) Members() []Member { return c.members.List() }

// Close stops all members.
func (c *Cluster) Close() {
	c.closing.Do(func() {
		if c.members != nil {
			_ = c.members.Close() // an error concerns data that is about to be deleted
		}
		c.console.stop()
		c.releasePorts()
	})
}

// ConsoleAddress returns the URL of the console, or "" without a console.
func (c *Cluster) ConsoleAddress() string { return c.console.address() }

// Output returns the last output of the members, up to 8 KiB.
func (c *Cluster) Output() string { return c.output.String() }
