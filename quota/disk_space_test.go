package quota

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/reserve"
)

// openDiskSpace opens a DiskSpace for an empty database. free has the free space of the directories "data" and "log".
func openDiskSpace(t *testing.T, free map[string]int64) (*DiskSpace, *observer.ObservedLogs) {
	dir := t.TempDir()
	dataDir := filepath.Join(dir, "data")
	if err := os.Mkdir(dataDir, 0o700); err != nil {
		t.Fatal(err)
	}
	database, err := backend.Open(backend.Config{Path: filepath.Join(dataDir, "db"), NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { database.Close() })
	core, logs := observer.New(zap.InfoLevel)
	freeBytes := func(dir string) (int64, error) { return free[filepath.Base(dir)], nil }
	s := NewDiskSpace(dataDir, filepath.Join(dir, "log"), freeBytes, zap.New(core))
	s.Open(database, func() reserve.Needs { return reserve.Needs{} }, false)
	return s, logs
}

// TestEachFullDiskIsLogged fills two disks of a member, one after the other. The log must mention each of them once
// when it is nearly full, and once when it has space again.
func TestEachFullDiskIsLogged(t *testing.T) {
	free := map[string]int64{"data": 1 << 30, "log": 1 << 30}
	s, logs := openDiskSpace(t, free)
	for _, step := range []struct {
		dir  string
		free int64
		want string // log lines
		full string // the disk that Full returns
	}{
		{"data", 17 << 20, "", ""},
		{"data", 1 << 20, "the disk is nearly full data", "data"},
		{"data", 17 << 20, "", "data"},
		{"log", 1 << 20, "the disk is nearly full log", "data"},
		{"data", 1 << 30, "the disk has enough free space for writes again data", "log"},
		{"data", 1 << 20, "the disk is nearly full data", "data"},
		{"log", 1 << 30, "the disk has enough free space for writes again log", "data"},
		{"data", 21 << 20, "the disk has enough free space for writes again data", ""},
	} {
		free[step.dir] = step.free
		s.Measure()
		d := s.Measure().Full() // logs nothing, because nothing has changed
		var lines []string
		for _, line := range logs.TakeAll() {
			lines = append(lines, fmt.Sprint(line.Message, " ", filepath.Base(line.ContextMap()["path"].(string))))
		}
		if got := strings.Join(lines, "\n"); got != step.want {
			t.Errorf("%+v: logged %q", step, got)
		}
		if (d == nil) != (step.full == "") || (d != nil && filepath.Base(d.Dir) != step.full) {
			t.Errorf("%+v: the full disk is %+v", step, d)
		}
	}
}

// The space of a copy returns by itself, but not that of a file with a similar name.
func TestOnlyCopiesCountAsTemporary(t *testing.T) {
	for name, full := range map[string]bool{
		"db.tmp.123": false, "000000000000c350.snap.db.part": false, "db.tmp.backup": true, "old.snap.db": true,
	} {
		free := map[string]int64{"data": 1 << 30, "log": 1 << 30}
		s, _ := openDiskSpace(t, free)
		if err := os.WriteFile(filepath.Join(s.dataDir, name), make([]byte, 2<<20), 0o600); err != nil {
			t.Fatal(err)
		}
		free["data"] = 15 << 20
		if d := s.Measure().Data; d.Full != full {
			t.Errorf("with %s: %+v", name, d)
		}
	}
}

func TestStartWarnsOfASmallDisk(t *testing.T) {
	for free, warnings := range map[int64]int{128 << 20: 1, 220 << 20: 0, -1: 0} {
		_, logs := openDiskSpace(t, map[string]int64{"data": free, "log": 1 << 30})
		if n := logs.FilterMessageSnippet("the disk is too small").Len(); n != warnings {
			t.Errorf("%d warnings for %d free bytes", n, warnings)
		}
	}
}
