package scenario

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Stage says on what a script is played. Without a program, the members are virtual, and their clock is frozen.
type Stage struct {
	// Upkeep or Etcd is the path of the program that the members run.
	Upkeep, Etcd string
	// Etcdutl is the path of etcd's tool. Without it, and for etcdctl, the code of upkeepctl runs in this process.
	Etcdutl string
	// Like gives members of Upkeep the flag --like=etcd.
	Like bool
	// Audited makes a script fail if audit.Audit finds a fault of its virtual members.
	Audited bool
	// Flags are passed to every member, before those of the script.
	Flags []string
	// Probes are the probes that only this test has.
	Probes map[string]Probe
}

func (st Stage) virtual() bool { return st.Upkeep == "" && st.Etcd == "" }

// program returns the name of the program whose output is expected on this stage.
func (st Stage) program() string {
	if st.Etcd != "" || st.Like {
		return etcd
	}
	return upkeep
}

func (st Stage) skips(step Step) bool { return st.Etcd != "" && step.has("upkeep-only") }

// plan returns the cluster that the first line of a script describes.
func (st Stage) plan(first Step) (localcluster.Plan, error) {
	plan := localcluster.Plan{Virtual: st.virtual(), Manual: true}
	arguments, ok := strings.CutPrefix(first.text(), "upkeep local")
	if !ok {
		return plan, invalid("a script begins with: upkeep local [--members=N] [-- FLAGS]")
	}
	flags := flag.NewFlagSet("upkeep local", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.IntVar(&plan.Members, "members", 3, "")
	if err := flags.Parse(split(arguments)); err != nil {
		return plan, invalid("%v", err)
	}
	plan.Flags = slices.Concat(st.Flags, flags.Args())
	if st.Etcd != "" {
		plan.Programs = map[int]string{}
		for number := 1; number <= localcluster.MaxMembers; number++ {
			plan.Programs[number] = st.Etcd
		}
	} else if st.Like {
		plan.Like = config.LikeEtcd
	}
	return plan, nil
}

// Start starts the cluster for the first step of a script, and waits until it serves clients.
func (st Stage) Start(ctx context.Context, first Step) (*Session, error) {
	plan, err := st.plan(first)
	if err != nil {
		return nil, err
	}
	s := newSession(ctx, st)
	if err := s.launch(plan); err != nil {
		return nil, errors.Join(fmt.Errorf("%w\n%s", err, s.lastLogs()), s.Close())
	}
	return s, nil
}

func (s *Session) launch(plan localcluster.Plan) (err error) {
	if s.dir, err = os.MkdirTemp("", "scenario"); err != nil {
		return err
	}
	plan.Dir = filepath.Join(s.dir, "members")
	if err := os.Mkdir(plan.Dir, 0o700); err != nil {
		return err
	}
	if !plan.Virtual {
		if s.releasePorts, err = plan.ChoosePorts(); err != nil {
			return err
		}
	}
	cfg := localcluster.Config{Plan: plan, Out: &s.logs, Disposable: true}
	cfg.Program = cmp.Or(s.stage.Etcd, s.stage.Upkeep)
	cfg.Environ = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "UPKEEP_") || strings.HasPrefix(variable, "ETCD_")
	})
	cfg.Engine.LongestAdvance = Long
	if s.stage.Audited {
		cfg.Engine.Audit = &s.audit
	}
	if s.cluster, err = localcluster.Start(cfg); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.ctx, Long)
	defer cancel()
	return s.cluster.AwaitAll(ctx)
}
