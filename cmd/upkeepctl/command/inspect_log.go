package command

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

func newInspectLog(a *app) *cobra.Command {
	var follow bool
	var files stoppedLog
	r := &inspectpb.LogRequest{}
	cmd := &cobra.Command{
		Use:   "log",
		Args:  noArguments,
		Short: "Shows the entries of a member's WAL and the revisions they created",
		Long: `Shows entries of a member's WAL with their requests and the revisions that these
created. It also shows the WAL files, and how many entries a restart
would replay. Values and passwords are omitted. The revision is "-" if a request
created none, and "?" if it is unknown. Only a running member knows revisions,
for the latest entries that it has applied since its start.

With --data-dir, it reads the files of a stopped member that ran Upkeep or etcd.`,
	}
	cmd.Flags().Uint64Var(&r.FirstIndex, "from", 0, "index of the first entry to show (default: show the latest entries)")
	cmd.Flags().Int64Var(&r.Limit, "limit", 0, "maximum number of entries to show (default: 100)")
	files.register(cmd)
	followFlag(cmd, &follow)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch err := files.check(cmd); {
		case err != nil:
			return err
		case files.dataDir == "":
			return followMember(a, cmd, follow, r, inspectpb.InspectClient.Log, (*printer.Inspect).Log)
		case follow:
			return badArgs("--follow and --data-dir cannot be used together: a stopped member does not change")
		}
		return files.show(a, cmd, r)
	}
	return cmd
}

// stoppedLog contains the flags with which "inspect log" reads the files of a stopped member.
type stoppedLog struct {
	stopped
	walDir string
}

func (s *stoppedLog) register(cmd *cobra.Command) {
	s.stopped.register(cmd)
	cmd.Flags().StringVar(&s.walDir, "wal-dir", "", "directory of the WAL, if not inside --data-dir")
	cmd.Flags().Lookup("data-dir").Usage = "inspect the data directory of a stopped member instead of a running member"
}

func (s *stoppedLog) check(cmd *cobra.Command) error {
	if s.dataDir == "" && s.walDir != "" {
		return badArgs("--wal-dir can only be used with --data-dir")
	}
	return s.stopped.check(cmd)
}

// directory returns the paths of the files. The database may be missing, because the log can be shown without it.
func (s *stoppedLog) directory() (inspect.Directory, error) {
	d := inspect.Directory{
		LogDir: datadir.WAL(s.dataDir), SnapDir: datadir.Snap(s.dataDir), Database: datadir.Database(s.dataDir),
	}
	if s.walDir != "" {
		d.LogDir = s.walDir
	}
	for _, dir := range []string{s.dataDir, d.LogDir} {
		info, err := os.Stat(dir)
		if err == nil && !info.IsDir() {
			err = fmt.Errorf("%s is not a directory", dir)
		}
		if err != nil {
			return d, fmt.Errorf("%s is not the data directory of a member: %w", s.dataDir, err)
		}
	}
	return d, nil
}

// show prints the log of a stopped member.
func (s *stoppedLog) show(a *app, cmd *cobra.Command, r *inspectpb.LogRequest) error {
	out, err := a.inspectPrinter(cmd)
	if err != nil {
		return err
	}
	dir, err := s.directory()
	if err != nil {
		return err
	}
	ctx, cancel := a.givenTimeout(cmd)
	defer cancel()
	return unlocked(ctx, s.lock.LockTimeout, func() error {
		resp, err := dir.Log(ctx, r)
		if refused, ok := status.FromError(err); ok && err != nil {
			return errors.New(refused.Message())
		}
		if err != nil {
			return err
		}
		return out.Log(resp)
	})
}
