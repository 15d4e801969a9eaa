package command

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/source"
)

// stopped contains the flags for inspecting files instead of a running member. They apply if --data-dir is given.
type stopped struct {
	dataDir string
	lock    snapshot.FileOptions
}

func (s *stopped) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.dataDir, "data-dir", "",
		"inspect a data directory, a snapshot, a repository of backups or a text file instead of a running member")
	lockTimeout(cmd, &s.lock)
}

// check returns an error for flags that would have no effect.
func (s *stopped) check(cmd *cobra.Command) error {
	switch {
	case s.dataDir != "":
		return nil
	case cmd.Flags().Changed("data-dir"):
		return errEmptyDataDir
	case cmd.Flags().Changed("timeout"):
		return badArgs("--timeout can only be used with --data-dir; for a running member, use --command-timeout")
	}
	return nil
}

// inspectPrinter reads the settings of a command that has not connected to a member, and returns its printer.
func (a *app) inspectPrinter(cmd *cobra.Command) (*printer.Inspect, error) {
	if _, err := a.settings(cmd); err != nil {
		return nil, err
	}
	return printer.NewInspect(a.opts.writeOut, a.rawOut)
}

// show inspects the files of a stopped member, and prints the result.
func show[Q, R any](
	a *app, cmd *cobra.Command, s *stopped, r Q, read func(*inspect.Files, context.Context, Q) (R, error), write func(*printer.Inspect, R) error,
) error {
	out, err := a.inspectPrinter(cmd)
	if err != nil {
		return err
	}
	ctx, cancel := a.givenTimeout(cmd)
	defer cancel()
	resp, err := askFiles(ctx, a, s, func(files *inspect.Files) (R, error) { return read(files, ctx, r) })
	if s, ok := status.FromError(err); ok && err != nil {
		return errors.New(s.Message())
	}
	if err != nil {
		return err
	}
	return write(out, resp)
}

// askFiles shows a source as it is, because the reason for a look may be that it is corrupt.
func askFiles[R any](
	ctx context.Context, a *app, s *stopped, read func(*inspect.Files) (R, error),
) (resp R, err error) {
	from, err := a.openSource(ctx, sourceRequest{name: s.dataDir, lock: s.lock, accept: source.Unchecked})
	if err != nil {
		return resp, err
	}
	defer from.Close()
	path, err := from.Database(ctx)
	if err != nil {
		return resp, err
	}
	var files *inspect.Files
	err = unlocked(ctx, s.lock.LockTimeout, func() (err error) {
		files, err = inspect.OpenFiles(ctx, path)
		return err
	})
	if err != nil {
		return resp, err
	}
	defer func() { err = plainJoin(err, files.Close()) }()
	if err := files.Identify(datadir.WAL(s.dataDir)); err != nil {
		return resp, err
	}
	return read(files)
}

func (a *app) inspectDirectory(cmd *cobra.Command, dir string) error {
	out, err := a.inspectPrinter(cmd)
	if err != nil {
		return err
	}
	switch info, err := os.Stat(dir); {
	case errors.Is(err, fs.ErrNotExist):
		return badArgs("%q is neither an inspect command nor a data directory", dir)
	case err != nil:
		return err
	case !info.IsDir():
		return badArgs("%s is a file; to inspect a database file, run inspect file --data-dir %s", dir, dir)
	}
	contents, err := inspect.ContentsOf(cmd.Context(), dir)
	if err != nil {
		return err
	}
	return out.Contents(contents)
}
