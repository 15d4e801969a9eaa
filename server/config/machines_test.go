package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFileOfMachines(t *testing.T) {
	const both = "m1:2380 m2:2380"
	path := filepath.ToSlash(filepath.Join(t.TempDir(), "machines"))
	for content, want := range map[string]string{
		"\ufeffm1\r\nm2\r\n":                   both,
		"\xff\xfem\x001\x00\n\x00m\x002\x00":   both,
		`"m1", 'm2'`:                           both,
		"m1;\u00a0m2;":                         both,
		"---\n- m1\n- m2 # new\n- # m3":        both,
		"1a.example\n10-0-0-1\n[::2]:1\n::3\n": "10-0-0-1:2380 1a.example:2380 [::2]:1 [::3]:2380",

		"m1 # a\rm2":     `: line 1 ends with only a carriage return`,
		"m\x001\x00":     `: line 1: the text is neither UTF-8`,
		"m1\nm2|m3":      `: line 2: "m2|m3" is not a machine`,
		"m1\n\nm2,2380":  `: line 3: "2380" is not a machine`,
		"10.0.0.256":     `: line 1: "10.0.0.256" is not a machine`,
		"-m1":            `: line 1: "-m1" is not a machine`,
		"${MACHINE}\nm2": `: line 1: "${MACHINE}" is not a machine`,
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		machines, err := (&Config{Join: []string{path}}).Machines()
		if strings.Join(machines, " ") != want && (err == nil || !strings.Contains(err.Error(), path+want)) {
			t.Errorf("%q: %q, %v, want %s", content, machines, err, want)
		}
	}
}

func TestLastValidListOfMachines(t *testing.T) {
	path := filepath.ToSlash(filepath.Join(t.TempDir(), "machines"))
	cfg := &Config{Join: []string{path}}
	cfg.KeepMachines()
	for _, step := range []struct {
		content, want string
		isValid       bool
	}{
		{"m1|m2", "", false},
		{"m1", "m1:2380", true},
		{"m1\nm2 # B\xfcro", "m1:2380", false},
		{"", "m1:2380", false},
		{"m2", "m2:2380", true},
	} {
		if err := os.WriteFile(path, []byte(step.content), 0o600); err != nil {
			t.Fatal(err)
		}
		machines, err := cfg.Machines()
		if strings.Join(machines, " ") != step.want || (err == nil) != (step.want != "") {
			t.Errorf("%q: %q, %v, want %q", step.content, machines, err, step.want)
		}
		if err := cfg.CheckMachines(); (err == nil) != step.isValid {
			t.Errorf("%q: the check returns %v", step.content, err)
		}
	}
}
