package wal

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// TestIDAfterCrash stops Bootstrap at every step. The database must never belong to a log that does not exist, because an earlier release might
// then create a log without an ID. If there is the ID of an earlier log, it must not remain next to the new log.
func TestIDAfterCrash(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		complete := false
		for step := 0; !complete; step++ {
			disk, database := testfs.NewMem(), filepath.Dir(testDir)
			must(t, disk.MkdirAll(database, 0o700))
			if replaced {
				must(t, SaveID(disk, database, &walpb.Metadata{LogID: new(uint64(1))}))
			}
			faulty := testfs.NewFaulty(disk)
			faulty.Inject(testfs.Rule{Ops: testfs.OpAny, Skip: step, Err: syscall.EIO})
			complete = Bootstrap(faulty, testDir, testMetadata, BootstrapState{Database: database}) == nil
			for name, disk := range map[string]vfs.FS{"killed": disk, "without power": disk.CrashClone(int64(step))} {
				name = fmt.Sprintf("%s at step %d, replaced %v", name, step, replaced)
				log, member, err := ReadID(disk, database)
				must(t, err)
				found, err := Load(disk, testDir)
				switch {
				case err != nil && (complete || log != 0 && !replaced):
					t.Errorf("%s: the ID is %x, and the log: %v", name, log, err)
				case err == nil && log != 0 && (log != found.Metadata.GetLogID() || member != found.Metadata.GetNodeID()):
					t.Errorf("%s: the IDs are %x and %x, and the log has %v", name, log, member, found.Metadata)
				case complete && log == 0:
					t.Errorf("%s: there is no ID", name)
				}
			}
		}
	}
}
