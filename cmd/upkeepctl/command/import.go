package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/internal/keytext"
)

func newImport(a *app) *cobra.Command {
	f := undoFlags{imports: true}
	cmd := &cobra.Command{
		Use:   "import [options] <source>",
		Args:  between(1, 1, "import needs one argument: a file, or - for standard input"),
		Short: "Puts the keys of a file of YAML or JSON",
		Long: fmt.Sprintf(`Puts the keys of one flat map, from a file that is named *.yaml, *.yml or *.json,
or with - from standard input. Each value is the text as it is written. The text
may have %d MiB, and is checked before the first write. The source can also be
a snapshot, a data directory or a repository of backups.

It never deletes a key. It skips the keys that exist with other values, names
them, and then exits with 6. Many keys take several transactions. After an
interruption, the same command completes the work.`, keytext.MaxBytes>>20),
		Example: `  upkeepctl import keys.yaml
  upkeepctl export --endpoints old:2379 | upkeepctl import - --overwrite`,
	}
	f.register(cmd)
	cmd.Flags().BoolVar(&f.overwrite, "overwrite", false, "also replace the keys that differ")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if args[0] == "" {
			return badArgs("the name of the source is empty")
		}
		f.from = args[0]
		return a.undo(cmd, &f)
	}
	return cmd
}
