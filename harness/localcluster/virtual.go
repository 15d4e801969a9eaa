package localcluster

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

// StartVirtual is Start for virtual members, which serve clients when it returns. It also exists in browsers.
func StartVirtual(cfg Config) (*Cluster, error) {
	cfg.Virtual = true
	c, err := newCluster(cfg)
	if err != nil {
		return nil, err
	}
	s := c.config.Engine
	if cfg.Out != nil {
		s.Logger = virtualLogger(cfg.Out, cfg.Palette)
	}
	if s.Configure == nil {
		if err := c.useFlags(&s); err != nil {
			return nil, err
		}
	}
	if c.engine, err = engine.Start(s); err != nil {
		return nil, err
	}
	c.members = virtualMembers{c}
	close(c.ready)
	return c, nil
}

var stateFlag = regexp.MustCompile(`^--?initial-cluster-state(=|$)`)

// useFlags makes the engine configure each member from its flags.
func (c *Cluster) useFlags(s *engine.Settings) error {
	common, err := c.config.Parse(1, c.config.Environ)
	for number := range c.config.FlagsFor {
		_, own := c.ownConfig(number)
		err = cmp.Or(err, own)
	}
	if err != nil {
		return err
	}
	s.LikeEtcd, s.MemberTLS = s.LikeEtcd || common.Like == config.LikeEtcd, common.ClientTLS
	s.Configure = func(cfg *config.Config) {
		number, _ := strconv.Atoi(strings.TrimPrefix(cfg.Name, "m"))
		own, _ := c.ownConfig(number) // the command that starts the member has checked its flags
		engine.UseFlags(cfg, cmp.Or(own, common))
		cfg.DataDir = c.dirOf(number, cfg.DataDir)
		// With this flag, a founder that has lost its disk can join again.
		if own != nil && slices.ContainsFunc(c.flagsFor(number), stateFlag.MatchString) {
			cfg.InitialClusterState = own.InitialClusterState
		}
	}
	return nil
}

// ownConfig returns the configuration of a member, or nil if it has no flags of its own.
func (c *Cluster) ownConfig(number int) (*config.Config, error) {
	flags := c.flagsFor(number)
	if len(flags) == 0 {
		return nil, nil
	}
	return c.config.Parse(1, c.config.Environ, flags...)
}

// Events returns the recording of virtual members, after the event with the given number.
func (c *Cluster) Events(ctx context.Context, after int) (*engine.Recording, error) {
	return c.engine.Recording(ctx, after)
}

// virtualMembers is the memberSet in virtual time.
type virtualMembers struct{ *Cluster }

func (v virtualMembers) do(ctx context.Context, command verbs.Command) (engine.Answer, error) {
	if startsMember(command) {
		if _, err := v.ownConfig(command.Member); err != nil {
			return engine.Answer{}, verbs.Conflict("%s does not start: %v", nameOf(command.Member), err)
		}
	}
	return engine.Execute(ctx, v.engine, command)
}

func (v virtualMembers) states(ctx context.Context) (members []control.Member, err error) {
	status, err := v.Status(ctx)
	for _, m := range status.Members {
		members = append(members, consoleMember(m))
	}
	return members, err
}

func (v virtualMembers) table(ctx context.Context, size func(uint64) string) (string, error) {
	status, err := v.Status(ctx)
	return engine.Table(status, size), err
}

func (v virtualMembers) show(command verbs.Command, answer engine.Answer) {
	if v.config.Engine.Report != nil { // a user is watching
		answer.Text = v.withHint(command, answer)
	}
	v.say("%s", answer.Text)
}

func (v virtualMembers) console() control.Cluster { return v }
func (v virtualMembers) close() error             { return v.engine.Close() }

// Recording implements control.Recorder.
func (v virtualMembers) Recording(ctx context.Context, after int) (any, error) {
	return v.engine.Recording(ctx, after)
}

// Hold implements control.Holder.
func (v virtualMembers) Hold(ctx context.Context, say func(string)) error {
	return v.engine.Hold(ctx, func(text string) {
		v.say("%s", text)
		say(text)
	})
}
