package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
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
	case errors.Is(err, errNotRunning) && o.stops():
		fmt.Printf("%v in %s\n", errNotRunning, o.Dir)
		return nil
	case err != nil:
		return err
	case o.words[0] == "env":
		fmt.Print(assignments(o.shell, "", replacing(r.Environ)))
		return nil
	case o.stops():
		if err = r.print(context.Background(), "quit"); err == nil {
			r.awaitRelease()
		}
		return err
	}
	query := url.Values{"word": o.words, "dir": {absolute(".")}, "terminal": {fmt.Sprint(isTerminal(os.Stdout))}}
	return r.print(context.Background(), "line?"+query.Encode())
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

var errNotRunning = errors.New("no cluster is running")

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
	if err := r.describe(ctx); err != nil {
		return nil, fmt.Errorf("the cluster in %s does not answer: %w; unset the variable, or use --data-dir",
			controlVariable, err)
	}
	return r, nil
}

// connectTo finds the cluster of a data directory. It waits for one that has not opened its control port yet.
func connectTo(dir string) (*remote, error) {
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	if _, err := os.ReadFile(filepath.Join(dir, layoutFile)); errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w; only the user who has started a cluster can control it", err)
	}
	for isRunning(dir) {
		if r := (&remote{url: readControlURL(dir), dir: dir}); r.describe(ctx) == nil {
			return r, nil
		}
		if routine.Sleep(ctx, pollInterval) != nil {
			return nil, fmt.Errorf("%s %w, which does not answer: it is suspended, is still copying data, or is "+
				"an earlier release; look at its terminal", dir, errInUse)
		}
	}
	return nil, fmt.Errorf("%w in %s; start it with: %s", errNotRunning, dir, commandFor(dir, "start"))
}

// readControlURL returns "" unless the file is complete.
func readControlURL(dir string) string {
	text, _ := os.ReadFile(filepath.Join(dir, controlFile))
	if line, complete := strings.CutSuffix(string(text), "\n"); complete {
		return line
	}
	return ""
}

// awaitRelease waits until a cluster that has stopped no longer holds its directory.
func (r *remote) awaitRelease() {
	for end := time.Now().Add(answerTimeout); r.dir != "" && isRunning(r.dir) && time.Now().Before(end); {
		if now := readControlURL(r.dir); now != "" && now != r.url {
			return // the next run has begun
		}
		time.Sleep(pollInterval / 10)
	}
}

func (r *remote) describe(ctx context.Context) error {
	err := r.call(ctx, http.MethodGet, "describe", &r.description)
	if err == nil && r.Plan.Members == 0 {
		return errors.New("its port belongs to something else")
	}
	return err
}

// print sends a command, and prints its answer.
func (r *remote) print(ctx context.Context, route string) error {
	var said reply
	if err := r.call(ctx, http.MethodPost, route, &said); err != nil {
		return fmt.Errorf("the cluster has not answered: %w", err)
	}
	if said.Message != "" {
		fmt.Println(said.Message)
	}
	if said.Error != "" {
		return errors.New(said.Error)
	}
	return nil
}

// call sends a request, and waits for the end of the response.
func (r *remote) call(ctx context.Context, method, route string, result any) error {
	request, err := http.NewRequestWithContext(ctx, method, r.url+"/local/"+route, nil)
	if err != nil {
		return err
	}
	if login := loginIn(os.Getenv); login.Name != "" && strings.HasPrefix(route, "line?") {
		request.SetBasicAuth(url.QueryEscape(login.Name), login.Password) // the name may contain a colon
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request) // without a proxy
	if err != nil {
		return err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(result)
	_, _ = io.Copy(io.Discard, response.Body) // the response to quit ends with an error
	return err
}
