package scenario

import (
	"strings"
	"testing"
)

// failureOf plays lines, which begin in line 3 of their script, and returns the error.
func failureOf(t *testing.T, session *Session, lines string) string {
	t.Helper()
	script, err := Parse("file", "# Prose.\n\n"+lines)
	if err == nil {
		err = session.play(script, false)
	}
	if err == nil {
		return ""
	}
	return strings.TrimPrefix(err.Error(), "file:")
}

func startOne(t *testing.T) *Session {
	t.Helper()
	session, err := Stage{}.Start(t.Context(), Step{Line: "upkeep local --members=1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := session.Close(); err != nil {
			t.Error(err)
		}
	})
	return session
}

// A mistake in a script, or a wrong output, is reported with its line.
func TestFailures(t *testing.T) {
	session := startOne(t)
	for lines, want := range map[string]string{
		"compcat 3":                   `there is no command "compcat"; did you mean compact?`,
		"compact 3 more":              `compact takes no argument "more"; usage: compact [REVISION]`,
		"compact [soon]":              `there is no option "soon"; the options are eventually,`,
		"compact [times]":             `there is no option "times"`,
		"compact [eventually=3]":      `there is no option "eventually=3"`,
		"compact [differs]":           "the difference has no reason",
		"compact [upkeep-only]":       "the difference has no reason",
		"status | wc":                 "only `grep PATTERN` and `sort` can follow",
		"repeat\nstatus":              "repeat has no end",
		"etcdctl get $unset":          "$unset has no value",
		"etcdctl get k --onn=m1":      "error: unknown flag: --onn",
		"probe hash":                  `there is no probe "hash"; the probes are await,`,
		"probe events w":              "usage: probe events NAME COUNT",
		"probe m2 hashes":             "there is no member 2",
		"probe KV/Get":                "the API has no method KV/Get",
		`probe KV/Range kee:"k"`:      "unknown field: kee",
		"start 1":                     "error: Conflict: m1 is already running",
		"etcdctl get k\n----\nk = v":  "got of upkeep:\nnone\nwant:\nk = v",
		"probe KV/Range\n----\nok":    "error: InvalidArgument: etcdserver: key is not provided",
		"status [eventually]\n----\n": "got of upkeep:",
	} {
		if got := failureOf(t, session, lines); !strings.HasPrefix(got, "3: ") || !strings.Contains(got, want) {
			t.Errorf("%q: the failure is %q, want line 3 and %q", lines, got, want)
		}
	}
}

// A member that has lost its log stops by itself.
func TestAudit(t *testing.T) {
	session, err := Stage{Audited: true}.Start(t.Context(), Step{Line: "upkeep local"})
	if err != nil {
		t.Fatal(err)
	}
	if failure := failureOf(t, session, "kill 2\nwipe 2\nstart 2\n----\nerror: …"); failure != "" {
		t.Error(failure)
	}
	if err := session.Close(); err == nil || !strings.Contains(err.Error(), "m2 has stopped by itself") {
		t.Errorf("the audit has found %v", err)
	}
}

func TestUpkeepMustDiffer(t *testing.T) {
	session := startOne(t)
	const line = "# A reason.\netcdctl get k [differs]\n----\nupkeep: …\n"
	if got := failureOf(t, session, line+"etcd: k = v"); got != "" {
		t.Errorf("different outputs have failed: %s", got)
	}
	if failureOf(t, session, line+"etcd: none") == "" {
		t.Error("Upkeep has passed with the output of etcd")
	}
}

func TestRewrite(t *testing.T) {
	const (
		begin = "# Prose.\n\netcdctl put k v\netcdctl put k w\n----\nrevision …\n\n"
		line  = "# A reason.\netcdctl get k [differs]\n----\n"
	)
	script, err := Parse("file", begin+line+"etcd: none\n")
	if err != nil {
		t.Fatal(err)
	}
	if err := startOne(t).play(script, true); err != nil {
		t.Fatal(err)
	}
	if want := begin + line + "upkeep: k = w, revision 3, version 2\netcd: none\n"; script.String() != want {
		t.Errorf("got\n%s\nwant\n%s", script, want)
	}
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		output, expected string
		matches          bool
	}{
		{"a (1)", "a (1)", true},
		{"ab", "a", false},
		{"revision 12", "revision …", true},
		{"revision 12\nmore", "revision …", false},
		{"revision 2", "revision {1|2}", true},
		{"revision 3", "revision {1|2}", false},
		{"~4100 KiB", "~4400 KiB", true},
		{"~8000 KiB", "~4400 KiB", false},
	} {
		if got := Matches(c.output, c.expected); got != c.matches {
			t.Errorf("Matches(%q, %q) = %v", c.output, c.expected, got)
		}
	}
}
