package local

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/cmd/internal/project"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// inBackground returns the cluster for which the command line asks for a prompt, if it runs in the background.
// Otherwise it returns nil.
func (o *options) inBackground() *remote {
	if o.mode != "" || o.forProgram() || !o.usesDataDir() {
		return nil
	}
	r, err := connectTo(o.clusterDir())
	if err != nil || !r.Background {
		return nil // the start of a cluster explains why the directory is in use
	}
	return r
}

// attach opens the prompt on a cluster in the background, and leaves it running.
func (o *options) attach(ctx context.Context, r *remote) error {
	if o.logs || o.differsFrom(r.description) {
		return errUnchanged(r.dir)
	}
	screen := editor.New(os.Stdin, os.Stdout)
	screen.Quitting = "leave the prompt"
	defer screen.Release()
	out := &quietOutput{out: screen, phase: showingAll}
	fmt.Fprintf(out, "The cluster in %s runs in the background. Type help for the commands.\n"+
		"quit or Ctrl-D leaves it running; to end it, run: %s\n", r.dir, commandFor(r.dir, "stop"))
	return newPrompt(attached{r, out}, r.Virtual, r.dir, out, screen).play(ctx)
}

// attached is a promptCluster that another process runs. It asks again for each description, because the members
// change.
type attached struct {
	*remote
	out io.Writer
}

// checkRunning returns an error unless the cluster still runs. Otherwise, its ports may belong to another cluster.
func (a attached) checkRunning(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	if project.Describe(ctx, a.url, &description{}) != nil {
		return fmt.Errorf("the cluster of this prompt has stopped, or does not answer; quit, and then run: %s",
			commandFor(a.dir, "start"))
	}
	return nil
}

// current returns the description, or the first one if the cluster has stopped.
func (a attached) current() description {
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	var d description
	if project.Describe(ctx, a.url, &d) != nil {
		return a.description
	}
	return d
}

func (a attached) Supports(v verbs.Verb) bool  { return a.Plan.Supports(v) }
func (a attached) List() []localcluster.Member { return a.current().List }
func (a attached) Endpoints() []string         { return a.current().Endpoints }
func (a attached) connectionHints() string     { return backgroundHints(a.dir) }
func (a attached) consoleURL() string          { return a.Console }

func (a attached) commandEnviron() []string { return environFor(a.current().Environ, a.url) }

func (a attached) Status(ctx context.Context) (status verbs.Status, err error) {
	err = a.call(ctx, http.MethodGet, "/status", fleet.Login{}, &status)
	return status, err
}

func (a attached) Members(ctx context.Context) (members []control.Member, err error) {
	err = a.call(ctx, http.MethodGet, "/local/members", fleet.Login{}, &members)
	return members, err
}

func (a attached) SnapshotFile(ctx context.Context, name string) (path string) {
	// After an error, the name counts as a path, and the command reports it as missing.
	_ = a.call(ctx, http.MethodGet, "/local/snapshot?name="+url.QueryEscape(name), fleet.Login{}, &path)
	return path
}

func (a attached) DialServing(ctx context.Context) (*grpc.ClientConn, error) {
	members, err := a.Members(ctx)
	if err != nil {
		return nil, err
	}
	var config *tls.Config
	if f := a.TLS; f != nil {
		files := transport.TLSInfo{TrustedCAFile: f.CA, CertFile: f.Cert, KeyFile: f.Key}
		if config, err = files.ClientConfig(); err != nil {
			return nil, err
		}
	}
	return localcluster.DialServing(members, config)
}

func (a attached) command(ctx context.Context, words []string, login fleet.Login) error {
	return a.print(ctx, a.out, lineRoute(words), login)
}
