package libraries

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Each holder has a lease of 6 s, and begins to renew it through m1.
const (
	// outageSeconds is the duration of a fault, and aftermathSeconds is the time that passes after it.
	outageSeconds, aftermathSeconds = 22, 14
	// Two runs of a holder may differ by the interval of its renewals, by an election, and by rounding.
	toleranceSeconds = 4
)

// outage has the commands that begin and end a fault. m2 leads before it, and the member witness answers during it. If
// begin contains HOLDER, it is sent for each holder, with its name.
type outage struct {
	name, begin, end string
	witness          int
}

var outages = []outage{
	{"kill", "kill/1", "start/1", 2},
	{"cut", "cut/1", "heal", 2},
	{"defrag", fmt.Sprintf("defrag?member=1&by=%ds", outageSeconds+2), "", 2},
	{"majority", "kill/2 kill/3", "start/2 start/3", 1},
	{"restore", "restore", "", 2},
	{"isolate", "isolate?client=HOLDER", "heal", 2},
}

// holder is a program with three arguments: "correct" or "broken", a key, and endpoints. It writes the key with a
// lease, and prints "held". It prints "lost" when it learns of a loss, and ends with its standard input.
type holder struct {
	name, keep, kind string
	command          []string
	endpoints        int
}

// fate has the seconds after the fault at which the key of a holder was gone, and at which the holder knew that. 0
// means never.
type fate struct{ gone, told int }

func (f fate) resembles(other fate) bool {
	near := func(a, b int) bool { return (a == 0) == (b == 0) && max(a-b, b-a) <= toleranceSeconds }
	return near(f.gone, other.gone) && near(f.told, other.told)
}

// coarse returns the fate as a test sees it that looks only at the end of the fault and at the end of its aftermath.
func (f fate) coarse() fate {
	round := func(second int) int {
		switch {
		case second == 0:
			return 0
		case second <= outageSeconds:
			return outageSeconds
		}
		return outageSeconds + aftermathSeconds
	}
	return fate{round(f.gone), round(f.told)}
}

// TestHolders checks that holders of locks have the same fate in virtual time as on etcd, with short and long steps.
func TestHolders(t *testing.T) {
	holders := prepareHolders(t)
	for _, o := range outages {
		t.Run(o.name, func(t *testing.T) {
			want := o.suffer(t, "etcd", 1, holders...)
			var runs sync.WaitGroup
			defer runs.Wait()
			for i, h := range holders {
				// Each has a cluster of its own, because it would profit from the real time that another one gets.
				runs.Go(func() {
					t.Run(h.name, func(t *testing.T) { o.compare(t, h, want[i]) })
				})
			}
		})
	}
}

// compare checks the fate of a holder in virtual time. shared is its fate on an etcd that it shared with all others.
//
// In virtual time, the fault begins right after a renewal. On the shared etcd, up to a third of the lease may have
// passed, and the rest can be too short to leave a partitioned member. So a holder that has lost its key there gets an
// etcd of its own if the fates differ. On that one, the partition also begins right after a renewal.
func (o outage) compare(t *testing.T, h holder, shared fate) {
	fine, coarse := o.suffer(t, "", 1, h)[0], o.suffer(t, "", outageSeconds, h)[0]
	matches := func(etcd fate) bool {
		t.Logf("etcd %+v, short steps %+v, long steps %+v", etcd, fine, coarse)
		return fine.resembles(etcd) && coarse == etcd.coarse()
	}
	same := matches(shared)
	if !same && o.name == "cut" && shared.gone > 0 {
		same = matches(o.suffer(t, "etcd", 1, h)[0])
	}
	if !same {
		t.Error("the fates differ")
	}
}

func prepareHolders(t *testing.T) (holders []holder) {
	work := install(t, []string{"go", "build", "-o", "holder", "./go/holder"})
	for _, h := range []holder{
		{name: "go", keep: "streamed", command: []string{filepath.Join(work, "holder")}},
		{name: "node", keep: "streamed", command: []string{"node", filepath.Join(work, "node", "holder.js")}},
		{name: "python", keep: "renewed", command: []string{python, filepath.Join(work, "python", "holder.py")}},
	} {
		for _, kind := range []string{"correct", "broken"} {
			if h.name == "go" && kind == "broken" {
				h.keep = "renewed" // it sends each renewal as a request of its own
			}
			for _, endpoints := range []int{1, 3} {
				name := fmt.Sprint(h.name, "-", kind, "-", endpoints)
				holders = append(holders, holder{name, h.keep, kind, h.command, endpoints})
			}
		}
	}
	return holders
}

// suffer returns the fates of some holders. It uses virtual time if etcd is "", and looks at them every step seconds.
func (o outage) suffer(t *testing.T, etcd string, step int, holders ...holder) []fate {
	c, stop := startCluster(t, etcd)
	defer stop()
	c.do(t, "lead/2 snapshot")
	told := make([]atomic.Bool, len(holders))
	for i, h := range holders {
		endpoints := strings.Split(c.do(t, "client?name="+h.name+"&keep="+h.keep), ",")[:h.endpoints]
		words := slices.Concat(h.command, []string{h.kind, h.name, strings.Join(endpoints, ",")})
		output, stop := launch(t, exec.Command(words[0], words[1:]...))
		defer stop()
		if line, err := output.ReadString('\n'); line != "held\n" {
			t.Fatalf("%s has printed %q: %v", h.name, line, err)
		}
		go func() {
			line, _ := output.ReadString('\n')
			told[i].Store(line == "lost\n")
		}()
	}
	if etcd == "" {
		time.Sleep(3 * time.Second) // a program that has just started may be too slow for virtual time
	}
	fates, now := make([]fate, len(holders)), 0
	pass := func(seconds int) {
		for end := now + seconds; now < end; {
			by := min(step, end-now)
			now += by
			c.do(t, fmt.Sprintf("advance?by=%ds", by))
			keys := c.keys(t, o.witness)
			for i, h := range holders {
				if fates[i].gone == 0 && !keys[h.name] {
					fates[i].gone = now
				}
				if fates[i].told == 0 && told[i].Load() {
					fates[i].told = now
				}
			}
		}
	}
	for i, h := range holders {
		if i == 0 || strings.Contains(o.begin, "HOLDER") {
			c.do(t, strings.ReplaceAll(o.begin, "HOLDER", h.name))
		}
	}
	pass(outageSeconds)
	c.do(t, o.end)
	pass(aftermathSeconds)
	return fates
}

// launch starts a program that ends with its standard input.
func launch(t *testing.T, cmd *exec.Cmd) (output *bufio.Reader, stop func()) {
	input, _ := cmd.StdinPipe() // Start fails if these have failed
	pipe, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return bufio.NewReader(pipe), func() {
		input.Close()
		_ = cmd.Wait() // the test has its results
	}
}

type cluster struct {
	Endpoints []string
	Control   string
}

func startCluster(t *testing.T, etcd string) (c cluster, stop func()) {
	cmd := exec.Command("upkeep", "local", "--json", "--virtual", "--clock=0", "--like=etcd")
	cmd.Env = append(cmd.Environ(), "UPKEEP_ETCD="+etcd)
	output, stop := launch(t, cmd)
	if err := json.NewDecoder(output).Decode(&c); err != nil {
		stop()
		t.Fatal(err)
	}
	return c, stop
}

func post(t *testing.T, url, body string, answer any) {
	response, err := (&http.Client{Timeout: 5 * time.Minute}).Post(url, "", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK || json.Unmarshal(text, answer) != nil {
		t.Fatalf("%s: %s, %v", url, bytes.TrimSpace(text), err)
	}
}

// do sends commands, which are separated by spaces, and returns the last answer.
func (c cluster) do(t *testing.T, commands string) string {
	var answer struct{ Message string }
	for command := range strings.FieldsSeq(commands) {
		post(t, c.Control+"/"+command, "", &answer)
	}
	return answer.Message
}

// keys returns the keys that a member has, even if it has no leader.
func (c cluster) keys(t *testing.T, member int) map[string]bool {
	var answer struct{ Kvs []struct{ Key []byte } }
	const all = `{"key":"AA==","range_end":"AA==","serializable":true}`
	post(t, "http://"+c.Endpoints[member-1]+"/v3/kv/range", all, &answer)
	keys := map[string]bool{}
	for _, pair := range answer.Kvs {
		keys[string(pair.Key)] = true
	}
	return keys
}
