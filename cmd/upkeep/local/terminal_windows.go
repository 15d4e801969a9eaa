package local

import (
	"io"
	"os"
)

const defaultShell = "powershell"

// Windows has no job control, and Ctrl-C reaches all processes of a console.

func inBackground(*os.File) bool             { return false }
func sharesInterrupts() bool                 { return true }
func foregroundReader(in *os.File) io.Reader { return in }

// withholdInheritedFiles does nothing, because a child process inherits only the handles that are passed to it.
func withholdInheritedFiles() {}
