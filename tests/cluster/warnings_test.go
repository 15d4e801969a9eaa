package cluster_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A machine has run alone, and then gets the flags for a cluster of three.
func TestAloneDespiteFlags(t *testing.T) {
	for flag, name := range map[string]func(cfg *config.Config, machines int){
		"--initial-cluster": func(cfg *config.Config, n int) { cfg.InitialCluster = cluster.Founders(n) },
		"--join": func(cfg *config.Config, n int) {
			cfg.InitialCluster, cfg.Join = nil, []string{"127.0.1.1", "127.0.1.2", "127.0.1.3"}[:n]
		},
	} {
		virtual.Test(t, func(t *testing.T) {
			core, logs := observer.New(zap.WarnLevel)
			c := cluster.Start(t, cluster.Members(1), cluster.Logger(zap.New(core)))
			m := c.Member(0)
			for _, machines := range []int{3, 1} {
				m.Stop()
				m.Reconfigure(func(cfg *config.Config) { name(cfg, machines) })
				m.Restart()
				time.Sleep(10 * time.Second)
				c.Put("k", "v")
				status, err := m.UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
				must(t, err)
				noted := strings.Contains(strings.Join(status.Notes, ""), flag+" names")
				lines := logs.FilterMessageSnippet("is alone").Len()
				if errs := m.Status().Errors; noted != (machines == 3) || lines != 1 || len(errs) > 0 {
					t.Errorf("%s with %d machines: notes %q, errors %q, %d log lines",
						flag, machines, status.Notes, errs, lines)
				}
			}
		})
	}
}

// The last member with data must not be told to move it away.
func TestNoteOfForcedMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		for _, m := range c.Members() {
			m.Kill()
		}
		m := c.Member(0)
		for start, flag := range []bool{true, true, false} {
			m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = flag })
			m.Restart()
			status, err := m.UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
			must(t, err)
			if len(status.Notes) != 1 || !strings.Contains(status.Notes[0], "Keep its data") {
				t.Errorf("start %d: the notes are %q", start, status.Notes)
			}
		}
	})
}

func TestPasswordWithBlankLine(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for name, content := range map[string]string{
			"users": "root: {password-file: a}\nann: {password-file: b}", "a": "tulip\n  \n", "b": "two words\r\n",
		} {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
		}
		core, logs := observer.New(zap.WarnLevel)
		c := cluster.Start(t, cluster.Members(1), cheapPasswords(), cluster.Logger(zap.New(core)),
			cluster.Configure(func(cfg *config.Config) { cfg.UsersFile = filepath.Join(dir, "users") }))
		time.Sleep(10 * time.Second)
		login(t, c.Member(0), "root", "tulip\n  ")
		got := logs.FilterMessageSnippet("white space").All()
		if len(got) != 1 || got[0].ContextMap()["user"] != "root" {
			t.Errorf("warnings: %v", got)
		}
	})
}
