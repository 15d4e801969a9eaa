package playground

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/cmd/playground/lessons"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/labrun"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/harness/control"
)

// Tab serves the requests of the page. The first one must be /start, and must have ended before the next one begins.
// A tab that gets /check gets no other request.
type Tab struct {
	// Dir is the working directory. It is empty, apart from an uploaded snapshot.
	Dir string
	// Root contains Dir, and all other files that the shell may use.
	Root string
	// BasePort is the client port of the first member; 0 selects free ports.
	BasePort int

	cluster *cluster
	runner  labrun.Runner
	lab     *lab.Lab
	session *lab.Session
	console http.Handler
	shell   *shell.Shell
	// keyboards has a *keyboard for each running script, by the number of its step.
	keyboards sync.Map
	gets      atomic.Int64
	lastGet   atomic.Pointer[get]
}

func (t *Tab) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	own := map[string]func(context.Context, string, io.Writer) error{
		"/start": t.start, "/terminal": t.terminal, "/complete": t.complete, "/freeze": t.freeze,
		"/input": t.input, "/last-get": t.tellGet, "/commands": tellCommands, "/check": t.check,
	}[r.URL.Path]
	if own == nil {
		t.console.ServeHTTP(w, r)
		return
	}
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = own(r.Context(), string(body), w)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
	}
}

// upkeepSandbox is the name of a sandbox whose members do not imitate etcd. link.js says which links ask for it.
const upkeepSandbox = "upkeep"

// start starts the cluster of a lesson, and prepares it.
func (t *Tab) start(ctx context.Context, name string, _ io.Writer) (err error) {
	if t.cluster != nil {
		return errors.New("the cluster is already running")
	}
	isLikeEtcd := name == "" || name == lessons.FromSnapshot // labrun.Flags decides this for a lab
	if name == upkeepSandbox {
		name = ""
	}
	lesson, err := lessons.Find(name)
	if err != nil {
		return err
	}
	t.lab = lesson.Lab
	source := ""
	if name == lessons.FromSnapshot {
		if source, err = copyUpload(ctx, t.Dir); err != nil {
			return err
		}
	}
	if err := os.Chdir(t.Dir); err != nil {
		return err
	}
	flags := labrun.Flags(t.lab)
	if isLikeEtcd {
		flags = append(flags, "--like=etcd")
	}
	if t.cluster, err = startCluster(t.Dir, t.BasePort, t.lab, flags, source); err != nil {
		return fmt.Errorf("starting the cluster: %w", err)
	}
	t.runner = labrun.Runner{
		Cluster: t.cluster.Cluster, Founders: t.lab.Members, Dir: t.Dir, Root: t.Root, Virtual: true,
		Program: t.program, ByteTime: byteTime, Plain: !t.lab.Shell,
	}
	t.session = lab.NewSession(t.lab, lesson.Number, &t.runner, false)
	t.session.Virtual, t.session.Label = true, lessons.Label(lesson.Number)
	t.shell = t.runner.NewShell(t.session, t.commands())
	config := control.Config{Cluster: t.cluster} // only the page can send requests, so there is no token
	if len(t.lab.Steps) > 0 {
		if err := t.runner.MakeFirstLead(ctx); err != nil {
			return err
		}
		if err := t.runner.Prepare(ctx, t.lab, false); err != nil {
			return err
		}
		config.Lab = lab.Handler(t.session)
		go t.session.Watch(context.Background()) // ends with the tab
	}
	t.console = t.session.Observe(config.Handler())
	_, err = t.cluster.Recording(ctx, 0) // starts the recording
	return err
}

// check returns an error unless a cluster can start from the uploaded snapshot.
func (t *Tab) check(ctx context.Context, _ string, _ io.Writer) error {
	_, err := copyUpload(ctx, t.Dir)
	return err
}

func (t *Tab) freeze(ctx context.Context, _ string, _ io.Writer) error { return t.cluster.freeze(ctx) }
