package config

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// sample returns a valid value that is not the default of an option, and the flags that the option requires.
func sample(o *option) (value string, needs []string) {
	join := []string{"--join=localhost"}
	switch o.name {
	case "join":
		return "localhost", nil
	case "founders":
		return "3", join
	case "join-token-file", "join-statefulset", "found-from", "force-new-cluster-on":
		return "chosen", join
	case "found-from-backup":
		return "chosen", append(join, "--found-from=/backups")
	case "upkeep-min-retention":
		return "7m", []string{"--auto-recover-nospace"}
	case "upkeep-window", "upkeep-backup-window":
		return "Mon 01:00-02:00", nil
	case "upkeep-defrag-rule":
		return "gain > 1GiB", nil
	case "like":
		return LikeEtcd, nil
	}
	switch {
	case o.boolean:
		return fmt.Sprint(o.preset == "false"), nil
	case o.nanos:
		return "7m", nil
	case o.number:
		return "2000000", nil
	}
	return "/chosen", nil
}

// TestEveryWayTakesEffectOrIsRefused gives each of Upkeep's own settings in every way, rightly and wrongly. A right way
// must have the same result as the flag alone, and a wrong way must fail with the right name.
func TestEveryWayTakesEffectOrIsRefused(t *testing.T) {
	for _, o := range newParser().options {
		if !o.upkeepOnly {
			continue
		}
		t.Run(o.name, func(t *testing.T) {
			value, needs := sample(o)
			// result returns the settings. etcd's are in the file if there is one, and otherwise in flags.
			result := func(flag, variable, file string) (string, error) {
				args := slices.Concat(needs, []string{"--name=m", "--auto-compaction-retention=1h"})
				if file != "" {
					file = strings.ReplaceAll(file, "VALUE", value)
					file = configFile(t, "name: m\nauto-compaction-retention: 1h\n"+file)
					args = slices.Concat(needs, []string{"--config-file", file})
				}
				if flag != "" {
					args = append(args, "--"+flag+"="+value)
				}
				cfg, err := Parse(args, []string{cmp.Or(variable, "OTHER") + "=" + value})
				if err != nil {
					return "", err
				}
				cfg.File, cfg.Warnings = "", nil
				return answer(cfg, nil), nil
			}
			want, err := result(o.name, "", "")
			if without, _ := result("", "", ""); err != nil || want == without {
				t.Fatalf("the flag has no effect: %v", err)
			}
			try := func(flag, variable, file, refusal string) {
				t.Helper()
				got, err := result(flag, variable, file)
				refused := err != nil && strings.Contains(err.Error(), refusal)
				if (refusal == "" && got != want) || (refusal != "" && !refused) {
					t.Errorf("flag %q, variable %q, file %q: %v\n%s", flag, variable, file, err, got)
				}
			}
			bare := withoutPrefix(o.name)
			mistyped := bare + bare[len(bare)-1:]
			wrongNames := []string{"upkeep-" + bare, bare, mistyped, "upkeep-" + mistyped}
			wrongNames = slices.DeleteFunc(wrongNames, func(name string) bool { return name == o.name })
			upper := strings.ReplaceAll(strings.ToUpper(bare), "-", "_")
			for _, file := range []string{"", "max-wals: 5"} {
				try(o.name, "", file, "")
				for _, name := range wrongNames {
					try(name, "", file, "--"+o.name+"?")
				}
				if o.noEnv {
					continue
				}
				try("", o.env(), file, "")
				for _, name := range []string{"ETCD_" + upper, "ETCD_UPKEEP_" + upper, "UPKEEP_UPKEEP_" + upper} {
					try("", name, file, o.env()+"?")
				}
				try("", "\ufeff"+o.env(), file, o.env()+"?")
				try("", "ETCD_MAX_WALS=5\r"+o.env(), file, "contains "+o.env())
				try("", o.env()+upper[len(upper)-1:], file, o.env()+"?")
			}
			try("", "", o.name+": VALUE", "")
			try("", "", "common: &a\n  "+o.name+": VALUE\n<<: *a", "")
			try(o.name, "", o.name+": '"+o.preset+"'", "")
			for _, name := range wrongNames {
				try("", "", name+": VALUE", o.name+"?")
			}
			for _, before := range []string{"peer-transport-security:\n  ", "etcd:\n  ", "---\n"} {
				try("", "", before+o.name+": VALUE", o.name)
			}
		})
	}
}

// TestOtherPrefixForEtcd checks that no setting of etcd is ignored because its variable begins with UPKEEP_.
func TestOtherPrefixForEtcd(t *testing.T) {
	for _, o := range newParser().options {
		if o.upkeepOnly || o.hidden || o.name == "version" {
			continue
		}
		name := strings.Replace(o.env(), "ETCD_", "UPKEEP_", 1)
		if _, err := Parse(nil, []string{name + "=1"}); err == nil || !strings.Contains(err.Error(), o.env()+"?") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestVariablesOfKubernetesAreHarmless(t *testing.T) {
	for _, service := range []string{"ETCD", "UPKEEP", "UPKEEP_BACKUP", "UPKEEP_USERS", "UPKEEP_METRICS"} {
		var environ []string
		for _, rest := range []string{
			"SERVICE_HOST=10.0.0.1", "SERVICE_PORT=2379", "SERVICE_PORT_CLIENT=2379", "PORT=tcp://10.0.0.1:2379",
			"PORT_2379_TCP=tcp://10.0.0.1:2379", "PORT_2379_TCP_PROTO=tcp", "PORT_2379_TCP_ADDR=10.0.0.1",
		} {
			environ = append(environ, service+"_"+rest)
		}
		if _, err := Parse(nil, environ); err != nil {
			t.Error(err)
		}
	}
}

// TestComments checks the values that systemd and container runtimes make of lines with a comment.
func TestComments(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"data", "used # SSD", "used # first.etcd"} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	const refused, warned = "move it to a line of its own", "a comment is a part of this path"
	for typed, want := range map[string]string{
		"ETCD_DATA_DIR=data # SSD":               refused,
		"ETCD_DATA_DIR=data\t#SSD":               refused,
		`ETCD_DATA_DIR="data" # SSD`:             refused,
		"ETCD_DATA_DIR=data# SSD":                refused,
		"ETCD_DATA_DIR=data#SSD":                 refused,
		"--data-dir=data # SSD":                  refused,
		"ETCD_NAME=m1 # first":                   refused,
		"ETCD_METRICS=extensive # for Grafana":   refused,
		"UPKEEP_BACKUP_TO=s3://bucket # nightly": refused,
		"ETCD_DATA_DIR=used # SSD":               warned,
		"ETCD_NAME=used # first":                 warned,
		"ETCD_DATA_DIR=build#7":                  "",
		"ETCD_DISCOVERY_PASSWORD=a #b":           "",
		"--name=node #1":                         "",
	} {
		args, environ := []string{typed}, []string(nil)
		if !strings.HasPrefix(typed, "--") {
			args, environ = nil, args
		}
		got := answer(Parse(args, environ))
		if !strings.Contains(got, want) || (want == "" && strings.Contains(got, "comment")) {
			t.Errorf("%s: %s", typed, got)
		}
	}
}
