//go:build !windows

package child

import "os"

// Bind does nothing on this system. On Linux, Attributes already ties the child to this process. On other systems the
// child ends by itself, see Tie.
func Bind(*os.Process) error { return nil }
