package command

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// stopped contains the flags for inspecting files instead of a running member. They apply if --data-dir is given.
type stopped struct {
	dataDir string
	lock    snapshot.FileOptions
}

func (s *stopped) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.dataDir, "data-dir", "",
		"inspect the data directory of a stopped member, a database file or a snapshot instead of a running member")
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

// databaseIn returns the path of the database in a member's data directory. If path is a file, it returns path.
func databaseIn(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		return path, err
	}
	db := filepath.Join(path, "member", "snap", "db")
	if _, err := os.Stat(db); err != nil {
		return "", fmt.Errorf("%s is not the data directory of a member: %w", path, err)
	}
	return db, nil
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
	resp, err := askFiles(ctx, s, func(files *inspect.Files) (R, error) { return read(files, ctx, r) })
	if s, ok := status.FromError(err); ok && err != nil {
		return errors.New(s.Message())
	}
	if err != nil {
		return err
	}
	return write(out, resp)
}

func askFiles[R any](ctx context.Context, s *stopped, read func(*inspect.Files) (R, error)) (resp R, err error) {
	path, err := databaseIn(s.dataDir)
	if err != nil {
		return resp, err
	}
	path, remove, err := snapshot.Unpack(ctx, path)
	if err != nil {
		return resp, err
	}
	defer func() { err = plainJoin(err, remove()) }()
	var files *inspect.Files
	err = unlocked(ctx, s.lock.LockTimeout, func() (err error) {
		files, err = inspect.OpenFiles(ctx, path)
		return err
	})
	if err != nil {
		return resp, err
	}
	defer func() { err = plainJoin(err, files.Close()) }()
	if err := files.Identify(filepath.Join(s.dataDir, "member", "wal")); err != nil {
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
