package learn

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/playground/lessons"
	"github.com/upkeep-kv/upkeep/course/etcdsource"
	"github.com/upkeep-kv/upkeep/course/etcdsource/gosource"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/labs"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

var rewrite = flag.Bool("rewrite", false, "note that all labs hold on etcd, and correct the lines in links to its source")

// TestLabsHold plays every lab in virtual time, and changed labs also with processes of Upkeep and of etcd. Each command
// must behave as the lab says, the cluster must confirm each answer, and every wrong answer must be refused.
func TestLabsHold(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	upkeep, ctl := proc.Build(t, "upkeep"), proc.Build(t, "upkeepctl")
	t.Setenv("TMPDIR", t.TempDir())
	run, wait := severalAtOnce()
	var failed [100]atomic.Bool // by the number of the lab
	play := func(number int, s settings) {
		if l, _, err := open(lessons.Label(number)); err == nil && l.Virtual && s.program != "" {
			return
		}
		s.basePort = basePort(t)
		s.programs = programs{"upkeepctl": ctl, "etcdctl": ctl, "etcdutl": ctl}
		run(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			var out bytes.Buffer
			if err := playWell(ctx, number, s, &out); err != nil {
				failed[number].Store(true)
				t.Errorf("lab %d with the program %q: %v\n%s", number, s.program, err, out.String())
			}
		})
	}
	etcd := filepath.Join(proc.Root(t), "bin", "peer", "etcd")
	_, noEtcd := os.Stat(etcd)
	onEtcd := labsForEtcd(t)
	for i := range labs.Names() {
		play(i+1, settings{})
	}
	for _, number := range onEtcd {
		play(number, settings{program: upkeep})
	}
	if noEtcd == nil {
		for _, number := range onEtcd {
			play(number, settings{program: etcd, etcd: true})
		}
	}
	wait()
	switch {
	case len(onEtcd) == 0:
	case noEtcd != nil:
		t.Skipf("labs %v were not played on etcd; run `make peer` first: %v", onEtcd, noEtcd)
	case *rewrite:
		noteHeldOnEtcd(t, func(number int) bool { return !failed[number].Load() })
	case t.Failed():
	case !longrun.Asked(t):
		t.Errorf("labs %v hold on etcd; note that, so that they need not be played there again: "+
			"go test ./cmd/upkeep/learn -run TestLabsHold -rewrite", onEtcd)
	}
}

// TestLabsOfScenesHold proves the answers of the short labs to which the scenes lead.
func TestLabsOfScenesHold(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many programs")
	}
	ctl := proc.Build(t, "upkeepctl")
	t.Setenv("TMPDIR", t.TempDir())
	run, wait := severalAtOnce()
	defer wait()
	for _, name := range lessons.Names() {
		if !strings.HasPrefix(name, "scenes/") {
			continue
		}
		l, err := lessons.Find(name)
		if err != nil {
			t.Fatal(err)
		}
		run(func() {
			var out bytes.Buffer
			err := withLab(t, l.Lab, ctl, func(ctx context.Context, c *cluster) error {
				view := &terminal{session: lab.NewSession(l.Lab, 0, c, false), out: &out, style: style{width: mostColumns}}
				return view.play(ctx, nil)
			})
			if err != nil {
				t.Errorf("%s: %v\n%s", name, err, &out)
			}
		})
	}
}

// basePort returns the first port for up to five members. No other test uses these ports.
func basePort(t *testing.T) int {
	t.Helper()
	return ports.FreeWith(t, 1, 2, 10, 11, 12, 20, 21, 22, 30, 31, 32, 40, 41, 42)
}

// playWell plays a lab, giving every wrong answer before the right one.
func playWell(ctx context.Context, number int, s settings, out *bytes.Buffer) (err error) {
	l, _, err := open(lessons.Label(number))
	if err != nil {
		return err
	}
	c, err := startCluster(ctx, l, s)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			fmt.Fprintf(out, "\nThe last that the members have logged:\n%s", c.members.Output())
		}
		err = errors.Join(err, c.close())
	}()
	t := &terminal{session: lab.NewSession(l, number, c, s.etcd), cluster: c, out: out, style: style{width: mostColumns}}
	if s.etcd {
		return t.play(ctx, nil) // wrong answers do not depend on the program, so they are only tested on Upkeep
	}
	return t.play(ctx, func(step lab.StepState, solution string) error {
		wrongs := append(step.Choices, "0", "perhaps")
		for _, reason := range l.Steps[t.session.State().Step].Question.Reasons {
			if reason.Answer == solution {
				return fmt.Errorf("the lab says that the right answer %s is wrong", solution)
			}
			wrongs = append(wrongs, reason.Answer)
		}
		for _, wrong := range wrongs {
			if wrong == solution {
				continue
			}
			right, err := t.session.Answer(ctx, wrong)
			if right || err != nil && !errors.Is(err, lab.ErrChoice) {
				return fmt.Errorf("the wrong answer %q was accepted: %v, %w", wrong, right, err)
			}
		}
		return nil
	})
}

// TestViews checks that the console has every view that a lab may name.
func TestViews(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(proc.Root(t), "server", "api", "console", "page", "main.js"))
	if err != nil {
		t.Fatal(err)
	}
	routes, err := os.ReadFile(filepath.Join(proc.Root(t), "server", "api", "console", "page", "route.js"))
	if err != nil {
		t.Fatal(err)
	}
	for _, view := range lab.Views {
		if !bytes.Contains(page, []byte(`["`+view+`", `)) && !bytes.Contains(routes, []byte(`=== "`+view+`"`)) {
			t.Errorf("the console has no view %s", view)
		}
	}
}

// TestDocumentedLab checks that the example in lab/FORMAT.md is a valid lab.
func TestDocumentedLab(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(proc.Root(t), "course", "lab", "FORMAT.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(page), "```markdown\n")
	example, _, _ = strings.Cut(example, "```\n")
	if _, err := lab.Parse("FORMAT.md", example); err != nil {
		t.Errorf("%v in\n%s", err, example)
	}
}

// TestSourceFiles checks that the source files and functions named in labs exist, in this repository and in etcd's, and
// that the files contain the names that the lab mentions.
func TestSourceFiles(t *testing.T) {
	all := map[string]*lab.Lab{}
	for i, name := range labs.Names() {
		l, _, err := open(lessons.Label(i + 1))
		if err != nil {
			t.Fatal(err)
		}
		if l.Believed == "" || l.Truth == "" {
			t.Errorf("%s does not end with a belief and its correction", name)
		}
		all[name] = l
	}
	for _, name := range labs.Missions() {
		l, _, err := (&options{lab: name, rescue: true}).open()
		if err != nil {
			t.Fatal(err)
		}
		all[name] = l
	}
	for name, l := range all {
		for _, step := range l.Steps {
			for _, page := range regexp.MustCompile(`docs/[a-z-]+\.md`).FindAllString(step.Question.Why, -1) {
				if _, err := os.Stat(filepath.Join(proc.Root(t), page)); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
		here := 0
		for _, f := range l.Files {
			path := filepath.Join(proc.Root(t), f.Path)
			if !f.Etcd {
				here++
			} else {
				file, known := etcdsource.Find(f.Path)
				if !known {
					t.Errorf("%s: %s belongs to no module of etcd", name, f.Path)
				}
				if path = gosource.Cached(file); !known || !gosource.IsDownloaded(file) {
					continue
				}
			}
			source, err := os.ReadFile(path)
			if err != nil {
				t.Errorf("%s: %v", name, err)
				continue
			}
			if f.Func != "" && gosource.Find(path, f.Func).Text == "" {
				t.Errorf("%s: %s has no function %s", name, f.Path, f.Func)
			}
			for _, named := range codeText.FindAllStringSubmatch(f.Does, -1) {
				if !bytes.Contains(source, []byte(named[1])) {
					t.Errorf("%s: %s has no %s", name, f.Path, named[1])
				}
			}
		}
		if here == 0 || here == len(l.Files) && !l.Mission() {
			t.Errorf("%s names %d files here and %d of etcd", name, here, len(l.Files)-here)
		}
	}
}
