package command

import (
	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

func newBackupDrop(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drop <branch>",
		Args:  oneArgument,
		Short: "Removes all backups of a branch",
		Long: `Removes all backups of a branch, such as those of a restore drill. Each restored
or forced cluster writes a branch of its own, and "backup list" shows their
names. Stop the cluster that writes the branch first, or give it another
repository: its next backup would count as that of a recovery.`,
	}
	open := repositoryFlag(cmd, "repository")
	var o backup.DropOptions
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "only show which backups would be removed")
	cmd.Flags().BoolVar(&o.Force, "force", false,
		"drop the branch even if a restore takes it, or if no other one can be restored")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r, err := open()
		if err != nil {
			return err
		}
		decisions, err := r.Drop(cmd.Context(), args[0], o)
		return a.reportRemovals(decisions, o.DryRun, err)
	}
	return cmd
}
