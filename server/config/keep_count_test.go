package config

import (
	"strings"
	"testing"
)

func TestDefaultCountGivesWayToOtherLimits(t *testing.T) {
	for flags, want := range map[string]int32{
		"":                                7,
		"--upkeep-backup-keep-age=720h":   0,
		"--upkeep-backup-keep-bytes=1GiB": 0,
		"--upkeep-backup-keep-age=720h --upkeep-backup-keep-count=7": 7,
	} {
		cfg, err := Parse(strings.Fields(flags), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.Upkeep.Policy().Backup.KeepCount; got != want {
			t.Errorf("%q keeps %d full backups, want %d", flags, got, want)
		}
	}
}
