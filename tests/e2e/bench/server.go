package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/harness/subprocess"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/tcpport"
	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// cluster is one or more server processes on loopback ports.
type cluster struct {
	server     contender
	dir        string // contains the data directories m0, m1, ...
	endpoints  []string
	peers      []string // the URLs on which members listen for other members
	processes  []*subprocess.Process
	quotaBytes int64
}

const startDeadline = 5 * time.Minute // long enough for a restart with a million keys

func memberName(i int) string { return fmt.Sprintf("m%d", i) }

// newCluster selects free ports for a new cluster. It does not start the processes.
func newCluster(server contender, dir string, members int) (*cluster, error) {
	c := &cluster{server: server, dir: dir, quotaBytes: 32 << 30}
	var listeners []net.Listener
	defer func() {
		for _, l := range listeners {
			l.Close()
		}
	}()
	for i := range 2 * members {
		l, err := tcpport.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		listeners = append(listeners, l)
		if i < members {
			c.endpoints = append(c.endpoints, "http://"+l.Addr().String())
		} else {
			c.peers = append(c.peers, "http://"+l.Addr().String())
		}
	}
	return c, nil
}

// start starts the processes with the existing data, without waiting until they are ready.
func (c *cluster) start() error {
	for i := range c.endpoints {
		process, err := c.startMember(i, "new")
		if err != nil {
			return err
		}
		c.processes = append(c.processes, process)
	}
	return nil
}

// startMember starts a member with an initial cluster state, which is "new" or "existing".
func (c *cluster) startMember(i int, state string) (*subprocess.Process, error) {
	var members []string
	for i, peer := range c.peers {
		members = append(members, memberName(i)+"="+peer)
	}
	name, program := memberName(i), slices.Concat(c.server.wrapper, c.server.command)
	args := append(program[1:len(program):len(program)],
		"--name", name, "--data-dir", filepath.Join(c.dir, name),
		"--listen-client-urls", c.endpoints[i], "--advertise-client-urls", c.endpoints[i],
		"--listen-peer-urls", c.peers[i], "--initial-advertise-peer-urls", c.peers[i],
		"--initial-cluster", strings.Join(members, ","), "--initial-cluster-state", state,
		"--quota-backend-bytes", strconv.FormatInt(c.quotaBytes, 10), "--log-level", "error")
	log, err := os.OpenFile(filepath.Join(c.dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := normalPriority(context.Background(), program[0], args...)
	cmd.Stdout, cmd.Stderr = log, log
	return subprocess.Start(cmd)
}

// stop ends the processes cleanly with SIGTERM.
func (c *cluster) stop() {
	for _, p := range c.processes {
		_ = p.Terminate() // endProcess kills it otherwise
	}
	for _, p := range c.processes {
		endProcess(p)
	}
	c.processes = nil
}

// endProcess waits for a process that was asked to end, and kills it after 30 seconds.
func endProcess(p *subprocess.Process) {
	killer := time.AfterFunc(30*time.Second, func() { _ = p.Kill() })
	p.Wait()
	killer.Stop()
}

// startTimed starts the processes. It returns the time until the first read, and the anonymous memory of the processes
// at that time.
func (c *cluster) startTimed(ctx context.Context) (took time.Duration, anonymous int64, err error) {
	start := time.Now()
	if err := c.start(); err != nil {
		return 0, 0, err
	}
	read, err := c.firstRead(ctx)
	if err != nil {
		return 0, 0, err
	}
	_, anonymous, err = c.memory()
	return read.Sub(start), anonymous, err
}

// firstRead waits until every member has answered a linearizable read, and returns the time at that moment. Each
// attempt uses a new client. An existing client would wait before it connects again, possibly for longer than the
// server takes to start.
func (c *cluster) firstRead(ctx context.Context) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, startDeadline)
	defer cancel()
	for _, endpoint := range c.endpoints {
		for {
			err := readOnce(ctx, endpoint)
			if err == nil {
				break
			}
			if ctx.Err() != nil {
				return time.Time{}, fmt.Errorf("no read from %s: %w\n%s", endpoint, err, c.logTail())
			}
			routine.Sleep(ctx, 2*time.Millisecond)
		}
	}
	return time.Now(), nil
}

func readOnce(ctx context.Context, endpoint string) error {
	// Until the port is open, an attempt to connect costs less processor time than a failed request of an etcd client.
	conn, err := net.DialTimeout("tcp", strings.TrimPrefix(endpoint, "http://"), time.Second)
	if err != nil {
		return err
	}
	conn.Close()
	client, err := dial(endpoint)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	_, err = client.Get(ctx, "first")
	return err
}

// logTail returns the last lines of the servers' logs, for error messages.
func (c *cluster) logTail() string {
	var tail bytes.Buffer
	for i := range c.endpoints {
		log, _ := os.ReadFile(filepath.Join(c.dir, fmt.Sprintf("m%d.log", i)))
		tail.Write(log[max(0, len(log)-2000):])
	}
	return tail.String()
}

// startFresh starts a cluster with new data directories and waits until it is ready.
func startFresh(ctx context.Context, server contender, dir string, members int) (*cluster, error) {
	dir, err := os.MkdirTemp(dir, server.name)
	if err != nil {
		return nil, err
	}
	c, err := newCluster(server, dir, members)
	if err != nil {
		return nil, err
	}
	if err = c.start(); err == nil {
		_, err = c.firstRead(ctx)
	}
	if err != nil {
		c.remove()
		return nil, err
	}
	return c, nil
}

// remove stops the processes and deletes their data.
func (c *cluster) remove() {
	c.stop()
	os.RemoveAll(c.dir)
}

func dial(endpoints ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
}

// dialMany returns n clients. Each of them is connected to a single endpoint, and they are distributed evenly over the
// endpoints.
func dialMany(endpoints []string, n int) (clients []*clientv3.Client, close func(), err error) {
	return dialAll(n, func(i int) []string { return endpoints[i%len(endpoints):][:1] })
}

// dialEach returns n clients that are each connected to all endpoints.
func dialEach(endpoints []string, n int) (clients []*clientv3.Client, close func(), err error) {
	return dialAll(n, func(int) []string { return endpoints })
}

func dialAll(n int, endpoints func(i int) []string) (clients []*clientv3.Client, close func(), err error) {
	close = func() {
		for _, client := range clients {
			client.Close()
		}
	}
	for i := range n {
		client, err := dial(endpoints(i)...)
		if err != nil {
			close()
			return nil, nil, err
		}
		clients = append(clients, client)
	}
	return clients, close, nil
}

// cpuTime returns the processor time that all processes have used so far, in user and in system mode.
func (c *cluster) cpuTime() (sum time.Duration, err error) {
	for _, p := range c.processes {
		used, err := proctime.Of(p.PID())
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

// memory returns the resident memory of all processes, and the anonymous part of it. The other part is page cache,
// which the kernel can reclaim.
func (c *cluster) memory() (resident, anonymous int64, err error) {
	for _, p := range c.processes {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
		if err != nil {
			return 0, 0, err
		}
		for _, line := range strings.Split(string(status), "\n") {
			name, value, _ := strings.Cut(line, ":")
			kilobytes, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
			switch name {
			case "VmRSS":
				resident += kilobytes << 10
			case "RssAnon":
				anonymous += kilobytes << 10
			}
		}
	}
	return resident, anonymous, nil
}
