package adoption

import (
	"crypto/sha256"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// A member starts from a directory or a snapshot of version 3.8 after the command that the messages name.
func TestNewerVersionIsConverted(t *testing.T) {
	t.Parallel()
	upkeepctl := func(args ...string) (string, error) {
		out, err := exec.Command(proc.Build(t, "upkeepctl"), args...).CombinedOutput()
		return string(out), err
	}
	follow := func(message, dir string) {
		t.Helper()
		if !regexp.MustCompile("`upkeepctl migrate --data-dir '?" + regexp.QuoteMeta(dir) + "'?`").MatchString(message) {
			t.Fatalf("the message names no command for %s: %s", dir, message)
		}
		if out, err := upkeepctl("migrate", "--data-dir", dir); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	c := proc.Start(t, proc.Build(t, "upkeep"), 1)
	if _, err := c.Client().Put(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	m := c.Members[0]
	m.Stop()
	put(schema.Cluster, schema.ClusterVersion, "3.8.0")(t, m.DataDir)
	db, err := os.ReadFile(filepath.Join(m.DataDir, "member", "snap", "db"))
	if err != nil {
		t.Fatal(err)
	}

	m.Launch()
	m.WaitExit()
	follow(m.Output(), m.DataDir)

	sum, saved := sha256.Sum256(db), filepath.Join(t.TempDir(), "saved.db")
	if err := os.WriteFile(saved, append(db, sum[:]...), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := upkeepctl("snapshot", "verify", saved); err == nil || !strings.Contains(out, "version 3.8.0") {
		t.Errorf("verify: %v: %s", err, out)
	}
	restored := filepath.Join(t.TempDir(), "restored")
	warning, err := upkeepctl("snapshot", "restore", saved, "--data-dir", restored)
	if err != nil {
		t.Fatalf("restore: %v: %s", err, warning)
	}
	follow(warning, restored)

	for _, dir := range []string{m.DataDir, restored} {
		again := proc.Prepare(t, proc.Build(t, "upkeep"), "m0", dir, m.PeerURL)
		again.Launch()
		again.WaitReady()
		if out, err := upkeepctl("--endpoints", again.ClientURL, "get", "k"); err != nil || out != "k\nv\n" {
			t.Errorf("%s: %v: %s", dir, err, out)
		}
		again.Stop()
	}

	put(schema.Meta, schema.MetaStorageVersion, "3.9.0")(t, restored)
	if out, err := upkeepctl("migrate", "--data-dir", restored); err == nil || !strings.Contains(out, "newer version") {
		t.Errorf("migrate of an unknown version: %v: %s", err, out)
	}
}
