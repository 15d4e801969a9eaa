package command

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/server/cluster/migration"
	"github.com/upkeep-kv/upkeep/snapshot"
)

func newMigrate(a *app) *cobra.Command {
	var options migration.Options
	var target string
	var lock snapshot.FileOptions
	cmd := &cobra.Command{
		Use:   "migrate --data-dir {dir}",
		Args:  noArguments,
		Short: "Converts the data directory of a stopped member for use by etcd",
		Long: `Converts the data directory of a stopped member, so that the target version of
etcd can start from it. It applies all entries that are known to be committed to
the database, and replaces the WAL with a new one that starts after them. To
convert a cluster, stop all members and convert the directory of each.
A directory of version 3.8 must also be converted before Upkeep starts from it.`,
	}
	f := cmd.Flags()
	f.StringVar(&options.DataDir, "data-dir", "", "data directory of the stopped member")
	f.StringVar(&options.WALDir, "wal-dir", "", "directory of the WAL, if not inside the data directory")
	f.StringVar(&target, "target-version", "3.7", "target version of etcd, 3.5 to 3.7")
	f.BoolVar(&options.Force, "force", false,
		"drop entries at the end of the WAL that etcd cannot read, even if they may have been acknowledged")
	lockTimeout(cmd, &lock)
	_ = cmd.MarkFlagRequired("data-dir")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		major, minor, err := targetVersion(target)
		if err != nil {
			return fail(exitBadArgs, err)
		}
		if _, err := os.Stat(datadir.Database(options.DataDir)); err != nil {
			return err
		}
		if major > 3 {
			return errors.New("cannot create migration plan: changing major storage version is not supported")
		}
		options.Version = fmt.Sprintf("3.%d.0", minor)
		if minor > newestMinor {
			return fmt.Errorf("cannot create migration plan: version %q is not supported", options.Version)
		}
		options.Logger = a.logger()
		err = unlocked(cmd.Context(), lock.LockTimeout, func() error { return migration.Run(cmd.Context(), options) })
		return plainJoin(err, a.keepOwner(options.DataDir, options.WALDir))
	}
	return cmd
}

// oldestMinor and newestMinor are the first and the last minor version of etcd 3 for which a data directory can be
// converted. Members of Upkeep can also form a cluster with members of these versions.
const (
	oldestMinor = 5
	newestMinor = 7
)

func targetVersion(target string) (major, minor int64, err error) {
	parts := strings.Split(target, ".")
	if len(parts) != 2 {
		return 0, 0, fmt.Errorf("wrong target version format, expected \"X.Y\", got %q", target)
	}
	var numbers [2]int64
	for i, part := range parts {
		if numbers[i], err = strconv.ParseInt(part, 10, 64); err != nil {
			return 0, 0, fmt.Errorf("failed to parse target version: %w", err)
		}
	}
	if numbers[0] < 3 || numbers[0] == 3 && numbers[1] < oldestMinor {
		return 0, 0, fmt.Errorf("target version %q not supported. Minimal \"3.%d\"", target, oldestMinor)
	}
	return numbers[0], numbers[1], nil
}
