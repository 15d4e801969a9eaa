package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/project"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// runRemote executes a command for a cluster that another process runs.
func (o *options) runRemote() error {
	switch {
	case o.words[0] == "commands":
		fmt.Print(verbs.HelpText(localcluster.Plan{}.Supports), "\nOnly with --virtual:\n",
			verbs.HelpText(func(v verbs.Verb) bool { return v.Virtual }))
		return nil
	case o.words[0] == "logs":
		return o.printLogs()
	}
	r, err := o.connect()
	switch {
	case errors.Is(err, project.ErrNotRunning) && o.stops():
		fmt.Printf("%v in %s\n", project.ErrNotRunning, o.Dir)
		return nil
	case err != nil:
		return err
	case o.words[0] == "env":
		fmt.Print(assignments(o.shell, "", replacing(r.Environ)))
		return nil
	case o.stops():
		if err = r.print(context.Background(), os.Stdout, "quit", fleet.Login{}); err == nil {
			r.awaitRelease()
		}
		return err
	}
	return r.print(context.Background(), os.Stdout, lineRoute(o.words), loginIn(os.Getenv))
}

// remote is a cluster of another process. It is only ever reached through its control port, and never by a signal,
// because the ID of a process that has crashed may belong to another one.
type remote struct {
	description
	url, dir string
}

const (
	// answerTimeout is how long a running cluster may take to describe itself.
	answerTimeout = 30 * time.Second
	pollInterval  = 50 * time.Millisecond
)

// controlURL returns the URL from the environment, unless the command line names a directory.
func (o *options) controlURL() string {
	if o.given["data-dir"] {
		return ""
	}
	return os.Getenv(controlVariable)
}

func (o *options) connect() (*remote, error) {
	r := &remote{url: o.controlURL()}
	if r.url == "" {
		return connectTo(o.Dir)
	}
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	if err := project.Describe(ctx, r.url, &r.description); err != nil {
		return nil, fmt.Errorf("the cluster in %s does not answer: %w; unset the variable, or use --data-dir",
			controlVariable, err)
	}
	return r, nil
}

// connectTo finds the cluster of a data directory. It waits for one that has not opened its control port yet.
func connectTo(dir string) (*remote, error) {
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	if _, err := os.ReadFile(filepath.Join(dir, project.LayoutFile)); errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w; only the user who has started a cluster can control it", err)
	}
	r := &remote{dir: dir}
	var err error
	switch r.url, err = project.Await(ctx, dir, &r.description); {
	case errors.Is(err, project.ErrNotRunning):
		return nil, fmt.Errorf("%w in %s; start it with: %s", err, dir, commandFor(dir, "start"))
	case err != nil:
		return nil, fmt.Errorf("%s %w, which does not answer: it is suspended, is still copying data, or is "+
			"an earlier release; look at its terminal", dir, errInUse)
	}
	return r, nil
}

// awaitRelease waits until a cluster that has stopped no longer holds its directory.
func (r *remote) awaitRelease() {
	for end := time.Now().Add(answerTimeout); r.dir != "" && project.IsRunning(r.dir) && time.Now().Before(end); {
		if now := project.ControlURL(r.dir); now != "" && now != r.url {
			return // the next run has begun
		}
		time.Sleep(pollInterval / 10)
	}
}

// lineRoute returns the route that executes a command.
func lineRoute(words []string) string {
	query := url.Values{"word": words, "dir": {absolute(".")}, "terminal": {fmt.Sprint(isTerminal(os.Stdout))}}
	return "line?" + query.Encode()
}

// print sends a command, and prints its answer.
func (r *remote) print(ctx context.Context, out io.Writer, route string, login fleet.Login) error {
	var said reply
	if err := r.call(ctx, http.MethodPost, "/local/"+route, login, &said); err != nil {
		return fmt.Errorf("the cluster has not answered: %w", err)
	}
	if said.Message != "" {
		fmt.Fprintln(out, said.Message)
	}
	if said.Error != "" {
		return errors.New(said.Error)
	}
	return nil
}

// call sends a request, and waits for the end of the response. The login may be empty.
func (r *remote) call(ctx context.Context, method, path string, login fleet.Login, result any) error {
	request, err := http.NewRequestWithContext(ctx, method, r.url+path, nil)
	if err != nil {
		return err
	}
	if login.Name != "" {
		request.SetBasicAuth(url.QueryEscape(login.Name), login.Password) // the name may contain a colon
	}
	return project.Send(request, result)
}
