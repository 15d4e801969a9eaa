package lifetime

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
)

func TestDataThatEtcdWouldFind(t *testing.T) {
	for _, c := range []struct{ flag, variable, file, dir string }{
		{flag: "--data-dir=~/data", dir: "~/data"},
		{flag: "--name=", dir: ".etcd"},
		{flag: "--wal-dir=~/member/wal", dir: "~"},
		{variable: "ETCD_DATA_DIR='data'", dir: "'data'"},
		{variable: "ETCD_NAME=m ", dir: "m .etcd"},
		{file: "{name: m, data_dir: meant}", dir: "m.etcd"},
		{file: "ETCD_NAME: m", dir: "default.etcd"},
		{file: "name: 01", dir: "1.etcd"},
	} {
		t.Run(c.dir, func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv("HOME", t.TempDir())
			if c.file != "" {
				c.flag = "--config-file=file"
				writeFile(t, "file", c.file)
			}
			cfg, err := config.Parse(strings.Fields(c.flag), []string{c.variable})
			if err != nil {
				t.Fatal(err)
			}
			s := Starter{
				Options: boot.Options{Config: cfg, Logger: zap.NewNop()},
				Open:    func(context.Context, Attempt) error { return nil },
			}
			if err := s.Run(t.Context()); err != nil {
				t.Errorf("without any data: %v", err)
			}
			writeData(t, &config.Config{DataDir: c.dir})
			path := strings.TrimSuffix(strconv.Quote(absolute(c.dir)), `"`)
			if err := s.Run(t.Context()); !strings.Contains(fmt.Sprint(err), path) {
				t.Errorf("with data in %s: %v", c.dir, err)
			}
			writeData(t, cfg)
			if err := s.Run(t.Context()); err != nil {
				t.Errorf("with data of its own: %v", err)
			}
		})
	}
}

func writeData(t *testing.T, cfg *config.Config) {
	writeFile(t, boot.NewDir(cfg).DB, "")
	writeFile(t, filepath.Join(boot.NewDir(cfg).WAL, "0.wal"), "")
}

func writeFile(t *testing.T, path, text string) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
