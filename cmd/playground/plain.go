package playground

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/labrun"
)

// plain runs a step "run" of a link, which has the syntax of version 0.4.0: only quotes, " && " and variables have a
// meaning, and programs talk to all founding members.
func (t *Tab) plain(ctx context.Context, line string, out io.Writer) error {
	limited := &labrun.Limited{Out: out} // the line goes on, because later steps of the link depend on it
	defer limited.Explain(out)
	for _, command := range lab.Commands(line) {
		if strings.Contains(command, "$rev") {
			command = strings.ReplaceAll(command, "$rev", t.runner.Revision(ctx))
		}
		endpoints, words := t.runner.Endpoints(), strings.Fields(command)
		if at := slices.Index(words, "snapshot"); at > 0 && slices.Contains(lab.Programs, words[at-1]) {
			endpoints = t.runner.RunningEndpoint(ctx) // a snapshot comes from one member
		}
		if labrun.RunPlain(ctx, t.shell, t.session.Expand(command), endpoints, limited) != nil {
			break
		}
	}
	return nil
}
