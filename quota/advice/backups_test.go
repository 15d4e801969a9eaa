package advice

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/room"
)

func TestRetentionForBackupsBridgesTheirWindow(t *testing.T) {
	for window, want := range map[string]string{
		"": "10m", "daily 00:00-20:00": "4h20m", "Mon-Fri 00:00-24:00": "48h20m",
	} {
		got := retentionForBackups(&schedulepb.Policy{Backup: &schedulepb.BackupPolicy{
			Enabled: true, Destination: "/backups", IncrementalInterval: int64(5 * time.Minute), Window: window,
		}})
		if room.TimeText(got) != want {
			t.Errorf("with the window %q, the retention is %v, want %s", window, got, want)
		}
	}
}
