package upkeeptest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
)

// process is a running `upkeep local`.
type process struct {
	Endpoints []string
	Control   string
	TLS       struct{ CA, Cert, Key string }

	flags string
	input io.Closer // the cluster ends when it is closed
}

// idle contains the processes that no test uses, by their flags.
var idle = struct {
	sync.Mutex
	byFlags map[string][]*process
}{byFlags: map[string][]*process{}}

// take returns an empty cluster that no other test uses.
func take(flags []string) (*process, error) {
	key := strings.Join(flags, "\x00")
	idle.Lock()
	var p *process
	if all := idle.byFlags[key]; len(all) > 0 {
		p, idle.byFlags[key] = all[0], all[1:]
	}
	idle.Unlock()
	if p != nil {
		if _, err := p.send("reset", nil); err == nil {
			return p, nil
		}
		p.input.Close()
	}
	p = &process{flags: key}
	return p, p.start(flags)
}

func (p *process) giveBack() {
	idle.Lock()
	defer idle.Unlock()
	idle.byFlags[p.flags] = append(idle.byFlags[p.flags], p)
}

func (p *process) start(flags []string) (err error) {
	// go test repeats a cached result unless the test itself has read a variable that has changed.
	for _, name := range []string{"ETCD", "LIKE", "FAULTS", "EXPLORE_REQUESTS", "LONGEST_ADVANCE"} {
		_ = os.Getenv("UPKEEP_" + name)
	}
	program := cmp.Or(os.Getenv("UPKEEP"), "upkeep")
	cmd := exec.Command(program, append([]string{"local", "--virtual", "--json", "--clock=0", "--end-with-parent"}, flags...)...)
	cmd.Stderr = os.Stderr
	if p.input, err = cmd.StdinPipe(); err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("%w; add upkeep to PATH, or set UPKEEP to its path", err)
	}
	if err := json.NewDecoder(output).Decode(p); err != nil {
		p.input.Close()
		return fmt.Errorf("%s has ended with %w; the reason is on standard error", program, cmp.Or(cmd.Wait(), err))
	}
	return nil
}

func (p *process) send(verb string, query url.Values) (said string, err error) {
	var answer struct{ Message string }
	err = p.request(http.MethodPost, "/"+verb+"?"+query.Encode(), &answer)
	return answer.Message, err
}

// transport is used instead of the default one, which tests may replace. It keeps no connections, so that checks for leaked goroutines pass.
var transport = &http.Transport{DisableKeepAlives: true}

func (p *process) request(method, path string, answer any) error {
	request, err := http.NewRequest(method, p.Control+path, nil)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("the cluster does not answer: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return json.NewDecoder(response.Body).Decode(answer)
	}
	refusal := struct{ Error string }{response.Status}
	_ = json.NewDecoder(response.Body).Decode(&refusal) // on an error, the status has to do
	if response.StatusCode == http.StatusNotImplemented {
		return unsupported(refusal.Error)
	}
	return errors.New(refusal.Error)
}

// unsupported is the error for a command that is not possible with this kind of cluster.
type unsupported string

func (u unsupported) Error() string { return string(u) }
