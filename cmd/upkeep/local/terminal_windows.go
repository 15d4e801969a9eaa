package local

const defaultShell = "powershell"

// sharesInterrupts returns true, because Ctrl-C reaches all processes of a console.
func sharesInterrupts() bool { return true }

// withholdInheritedFiles does nothing, because a child process inherits only the handles that are passed to it.
func withholdInheritedFiles() {}
