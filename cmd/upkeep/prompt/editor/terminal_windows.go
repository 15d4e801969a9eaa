package editor

import (
	"io"
	"os"
)

// InBackground returns false, because Windows has no job control.
func InBackground(*os.File) bool { return false }

// ForegroundReader returns its argument, for the same reason.
func ForegroundReader(terminal *os.File) io.Reader { return terminal }
