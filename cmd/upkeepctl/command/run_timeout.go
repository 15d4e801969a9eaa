package command

import (
	"time"

	"github.com/spf13/cobra"
)

// runTimeout is the --timeout flag of a command that requests a run. It is 0 unless the flag is given.
type runTimeout struct{ given time.Duration }

func (t *runTimeout) register(cmd *cobra.Command) {
	spanVar(cmd.Flags(), &t.given, "timeout", 0, "maximum duration of the run, including waiting "+
		"(default one hour, plus the rest of a running task unless it is part of a recovery)")
}

// request returns the value for RunRequest.Timeout.
func (t *runTimeout) request() int64 { return int64(t.given) }
