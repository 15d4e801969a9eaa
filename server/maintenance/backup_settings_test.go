package maintenance

import (
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Settings stay the same when they are converted to task parameters and back. An invalid value is an error, and not treated as zero.
func TestBackupSettings(t *testing.T) {
	for _, want := range []BackupSettings{
		{},
		{KeepCount: 7, KeepInterval: time.Hour},
		{Full: true, Destination: "/b", Elsewhere: true, Compress: true, SkipVerify: true, FullInterval: time.Hour, KeepCount: 3, KeepAge: time.Minute, KeepBytes: 1 << 40},
	} {
		if got, err := ParseBackup(want.parameters()); err != nil || got != want {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	}
	for name, value := range map[string]string{ParamKeepAge: "30d", ParamKeepCount: "-1", ParamCompress: "perhaps", ParamBackup: "half"} {
		_, err := ParseBackup([]*schedulepb.Parameter{{Name: name, Value: value}})
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s=%s: %v", name, value, err)
		}
	}
}
