package quota

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/backend"
)

// TestEachFullDiskIsLogged fills two disks of a member, one after the other. The log must mention each of them once when it is nearly full,
// and once when it has space again.
func TestEachFullDiskIsLogged(t *testing.T) {
	database, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db"), NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer database.Close()
	core, logs := observer.New(zap.InfoLevel)
	free := map[string]int64{"data": 1 << 30, "log": 1 << 30}
	s := NewDiskSpace("data", "log", func(dir string) (int64, error) { return free[dir], nil }, zap.New(core))
	s.Open(database, false)
	for _, step := range []struct {
		dir  string
		free int64
		want string // log lines
		full string // path of the disk that Full returns
	}{
		{"data", 1 << 20, "the disk is nearly full data", "data"},
		{"data", 2 << 20, "", "data"},
		{"log", 1 << 20, "the disk is nearly full log", "data"},
		{"data", 1 << 30, "the disk has enough free space for writes again data", "log"},
		{"data", 1 << 20, "the disk is nearly full data", "data"},
		{"log", 1 << 30, "the disk has enough free space for writes again log", "data"},
		{"data", 1 << 30, "the disk has enough free space for writes again data", ""},
	} {
		free[step.dir] = step.free
		if full := s.Measure(); full != (step.full != "") {
			t.Errorf("%+v: Measure returned %v", step, full)
		}
		s.Measure() // logs nothing, because nothing has changed
		var lines []string
		for _, line := range logs.TakeAll() {
			lines = append(lines, fmt.Sprint(line.Message, " ", line.ContextMap()["path"]))
		}
		if got := strings.Join(lines, "\n"); got != step.want {
			t.Errorf("%+v: logged %q", step, got)
		}
		if d := s.Full(); (d == nil) != (step.full == "") || d != nil && d.Dir != step.full {
			t.Errorf("%+v: the full disk is %+v", step, d)
		}
	}
}
