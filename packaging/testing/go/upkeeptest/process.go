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
	"slices"
	"strings"
	"sync"
)

// process is a running `upkeep local`.
type process struct {
	Endpoints []string
	Control   string
	TLS       struct{ CA, Cert, Key string }

	flags string
	cmd   *exec.Cmd
	input io.Closer // the cluster ends when it is closed
}

// mostIdle limits the processes that no test uses, because each takes more than 100 MB.
const mostIdle = 3

// idle contains the processes that no test uses, in the order in which their tests have ended.
var idle struct {
	sync.Mutex
	all []*process
}

// take returns an empty cluster that no other test uses.
func take(flags []string) (*process, error) {
	key := strings.Join(flags, "\x00")
	idle.Lock()
	var p *process
	if i := slices.IndexFunc(idle.all, func(p *process) bool { return p.flags == key }); i >= 0 {
		p = idle.all[i]
		idle.all = slices.Delete(idle.all, i, i+1)
	}
	idle.Unlock()
	if p != nil {
		if _, err := p.send("reset", nil); err == nil {
			return p, nil
		}
		p.end()
	}
	p = &process{flags: key}
	return p, p.start(flags)
}

func (p *process) giveBack() {
	idle.Lock()
	var oldest *process
	if idle.all = append(idle.all, p); len(idle.all) > mostIdle {
		oldest, idle.all = idle.all[0], idle.all[1:]
	}
	idle.Unlock()
	if oldest != nil {
		oldest.end()
	}
}

// end ends the cluster, and waits until it has deleted its data.
func (p *process) end() {
	p.input.Close()
	_ = p.cmd.Wait() // its tests have their results
}

func (p *process) start(flags []string) (err error) {
	// go test repeats a cached result unless the test itself has read a variable that has changed.
	for _, name := range []string{"ETCD", "LIKE", "FAULTS", "EXPLORE_REQUESTS", "LONGEST_ADVANCE"} {
		_ = os.Getenv("UPKEEP_" + name)
	}
	program, err := findProgram()
	if err != nil {
		return err
	}
	cmd := exec.Command(program, append([]string{"local", "--virtual", "--json", "--end-with-parent"}, flags...)...)
	cmd.Stderr = os.Stderr
	p.cmd = cmd
	if p.input, err = cmd.StdinPipe(); err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("%w; set UPKEEP to the path of a program for this machine", err)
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
