package tty

import "golang.org/x/sys/windows"

// EnableEscapeCodes makes the console interpret the codes for colors and the cursor, which it would otherwise print.
func EnableEscapeCodes() {
	const codes = windows.ENABLE_PROCESSED_OUTPUT | windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING
	for _, stream := range []windows.Handle{windows.Stdout, windows.Stderr} {
		var mode uint32
		if windows.GetConsoleMode(stream, &mode) == nil {
			_ = windows.SetConsoleMode(stream, mode|codes) // fails only with the legacy console
		}
	}
}
