package lifetime

import (
	"fmt"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// advise adds a recommendation for the operator to errors that the machine causes, such as a full disk.
func advise(err error) error {
	switch {
	case vfs.IsFull(err):
		return fmt.Errorf("%w: no acknowledged write is lost; free space on that disk and start the member again", err)
	case vfs.IsReadOnly(err):
		return fmt.Errorf("%w: no acknowledged write is lost; a disk that turned read-only may be failing", err)
	}
	return err
}
