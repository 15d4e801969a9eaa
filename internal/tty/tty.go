// Package tty has what upkeep and upkeepctl need to draw in the window of a terminal.
package tty

import (
	"io"
	"os"
	"strconv"

	"golang.org/x/term"
)

// ColumnsVariable tells upkeepctl the width of the window, if its output passes through a prompt. Some users export the
// usual COLUMNS, which must not change the output for their scripts.
const ColumnsVariable = "UPKEEP_COLUMNS"

// Columns returns the width of the window in which the output appears, or 0 if there is none.
func Columns(out io.Writer) int {
	file, ok := out.(*os.File)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(int(file.Fd()))
	if err != nil {
		width, _ = strconv.Atoi(os.Getenv(ColumnsVariable)) // 0 unless a prompt has set it
	}
	return max(width, 0)
}
