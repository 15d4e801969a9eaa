package client

import (
	"context"
	"fmt"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
)

// RunTyped runs a script that a user has typed, and prints its output and its errors on the screen. Of user, it needs
// only the optional fields Keyboard and Around.
func RunTyped(ctx context.Context, sh *shell.Shell, script string, screen *editor.Editor, user shell.Terminal) error {
	if err := vocabulary.CheckQuotes(sh, script); err != nil {
		fmt.Fprintln(screen, err)
		return err
	}
	lines := &wholeLines{to: screen}
	defer lines.finish()
	if screen.Edits() {
		lines.to = withoutFloods{screen}
	}
	user.Out, user.Columns, user.Typed = lines, screen.Columns(), true
	return sh.Run(ctx, script, user)
}
