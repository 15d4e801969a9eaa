package local

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/upkeep-kv/upkeep/cmd/internal/project"
	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// clusterDir returns the data directory of the existing cluster that a command line means. Without --data-dir, this is
// that of the project.
func (o *options) clusterDir() string {
	if _, err := os.Lstat(o.Dir); o.given["data-dir"] || err == nil {
		return o.Dir
	}
	return cmp.Or(project.Find(), o.Dir)
}

// withPortOwner adds to the error for a port that is in use how to stop the local cluster that has it, if there is one.
func withPortOwner(err error) error {
	if used, ok := errors.AsType[*tcpport.InUseError](err); ok {
		if dir := project.UsingPort(used); dir != "" {
			return fmt.Errorf("%w\nanother local cluster has this port; end it with: %s", err, commandFor(dir, "stop"))
		}
	}
	return err
}
