package local

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// after returns the plan for a run that follows one with the plan last. Settings on the command line replace those of
// the last run. moves is set if the members of the last run do not fit the new plan.
func (o *options) after(last localcluster.Plan) (plan localcluster.Plan, moves bool) {
	plan = o.Plan
	keep(&plan.Members, len(last.Specs()), o.given["members"])
	keep(&plan.BasePort, last.BasePort, o.given["base-port"])
	keep(&plan.TLS, last.TLS, o.given["tls"])
	keep(&plan.Host, last.Host, o.given["host"])
	keep(&plan.Like, last.Like, o.given["like"] || o.Like != "")
	keep(&plan.Programs, last.Programs, o.given["etcd"])
	keep(&plan.Flags, last.Flags, o.given["--"])
	if o.force || plan.Members != len(last.Specs()) || plan.BasePort != last.BasePort || plan.TLS != last.TLS ||
		gainsEtcd(last, plan) {
		return plan, true
	}
	plan.Members, plan.Added, plan.Removed = last.Members, last.Added, last.Removed
	return plan, false
}

func keep[T any](setting *T, last T, given bool) {
	if !given {
		*setting = last
	}
}

// remembered returns the plan without what it has got from the environment, which applies to one run only.
func (w *workspace) remembered(plan localcluster.Plan) localcluster.Plan {
	keep(&plan.Like, w.dir.saved.Like, w.given["like"])
	return plan
}

// savePlan saves the plan for the next run.
func (w *workspace) savePlan(plan localcluster.Plan) error {
	next := w.dir.saved
	next.Plan = w.remembered(plan)
	return w.dir.save(next)
}

// useDataDir determines the plan of a cluster that keeps its data, and prepares the directories of its members.
func (w *workspace) useDataDir(ctx context.Context, notes io.Writer) error {
	c, moves := &w.config, false
	if c.Continues = w.dir.saved.Members > 0 && !w.fresh; c.Continues {
		if w.from != "" {
			return fmt.Errorf("%s holds a cluster; to replace it, add --fresh to --from", w.Dir)
		}
		c.Plan, moves = w.after(w.dir.saved.Plan)
		keep(&c.BasePort, cmp.Or(w.dir.saved.HomePort, c.BasePort), w.given["base-port"])
		c.Patience = w.patience
	}
	home := c.BasePort
	if err := w.checkPlan(ctx); err != nil {
		return err
	}
	if w.dir.saved.HomePort = 0; c.Continues && c.BasePort != home {
		w.dir.saved.HomePort = home
	}
	if c.Continues && c.BasePort != w.dir.saved.BasePort { // a program may have got other ports
		c.Members, c.Added, c.Removed, moves = len(c.Specs()), 0, nil, true
	}
	switch {
	case w.fresh:
		if err := w.dir.removeMembers(); err != nil {
			return fmt.Errorf("--fresh: %w", err)
		}
		w.dir.saved.Plan = localcluster.Plan{}
	case moves:
		source, err := w.dir.refound(ctx, w.remembered(c.Plan), w.force)
		if err != nil {
			return err
		}
		if source != "" {
			fmt.Fprintf(notes, "new members continue with the data of %s; the old ones are in %s, which you may delete\n",
				source, w.dir.at(previousDir))
		}
	case c.Continues:
		fmt.Fprintf(notes, "continuing with the data in %s\n", w.Dir)
	}
	rescued, _ := vfs.Find(w.Dir, engine.RescuedFiles)
	for _, path := range rescued {
		fmt.Fprintf(notes, "the restore of %s was interrupted; if data is missing, move this file to another "+
			"directory, and use it with --fresh --from; otherwise, delete it\n", path)
	}
	c.Save, c.Engine.KeepsData = w.savePlan, true
	if err := w.savePlan(c.Plan); err != nil {
		return err
	}
	return w.restoreSource(*c) // the next run continues with these members, even if this one fails to start them
}

func withLastFlags(err error, flags []string) error {
	return fmt.Errorf("%w\nthe flags of the last run are %s; flags after -- replace them", err, shownFlags(flags))
}
