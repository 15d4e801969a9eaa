package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/subprocess"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	metricTests  = "five tests s"
	testLeaseTTL = 5 // seconds
)

// testCluster is a cluster of three members for the tests of another program.
type testCluster interface {
	addresses() []string
	// reset prepares the cluster for a test.
	reset(ctx context.Context) error
	// killLeader kills the leader and returns a function that restarts it. It does not wait for the election of a new
	// leader.
	killLeader(ctx context.Context, client *clientv3.Client) (start func() error, err error)
	// untilGone waits until a key no longer exists.
	untilGone(ctx context.Context, client *clientv3.Client, key string) error
	memory() (resident, anonymous int64, err error)
	remove()
}

// tests measures how suitable a cluster is for the tests of another program: the time to start it, the time of five
// tests, and its memory. Upkeep runs in virtual time.
func (b *bench) tests(ctx context.Context) error {
	const row = "tests of another program, 3 members"
	return b.turns(func(_ int, server contender) error {
		begin := time.Now()
		c, err := startForTests(ctx, server, b.dir)
		if err != nil {
			return err
		}
		defer c.remove()
		client, err := dial(c.addresses()...)
		if err != nil {
			return err
		}
		defer client.Close()
		if _, err := client.Put(ctx, "first", ""); err != nil {
			return err
		}
		started := time.Now()
		for i, test := range []func(context.Context, testCluster, *clientv3.Client) error{
			leaseExpires, leaderIsKilled, watchMeetsCompaction, storeIsFull, leaseExpires,
		} {
			if err := c.reset(ctx); err != nil {
				return err
			}
			if err := test(ctx, c, client); err != nil {
				return fmt.Errorf("test %d: %w", i+1, err)
			}
		}
		b.record(server, row, "start ms", float64(started.Sub(begin).Microseconds())/1000)
		b.record(server, row, metricTests, time.Since(started).Seconds())
		resident, _, err := c.memory()
		b.record(server, row, metricResident, float64(resident)/(1<<20))
		return err
	})
}

// leaseExpires is a typical test of service discovery. An instance of a program has registered a key with a lease, and
// has crashed. The test waits until the lease expires, which deletes the key.
func leaseExpires(ctx context.Context, c testCluster, client *clientv3.Client) error {
	lease, err := client.Grant(ctx, testLeaseTTL)
	if err != nil {
		return err
	}
	if _, err := client.Put(ctx, "instance", "", clientv3.WithLease(lease.ID)); err != nil {
		return err
	}
	return c.untilGone(ctx, client, "instance")
}

func leaderIsKilled(ctx context.Context, c testCluster, client *clientv3.Client) error {
	start, err := c.killLeader(ctx, client)
	if err != nil {
		return err
	}
	if err := untilWritten(ctx, client); err != nil {
		return err
	}
	return start()
}

// untilWritten retries a put until it succeeds.
func untilWritten(ctx context.Context, client *clientv3.Client) error {
	for {
		_, err := client.Put(ctx, "after the election", "")
		if err == nil {
			return nil
		}
		if routine.Sleep(ctx, 10*time.Millisecond) != nil {
			return err
		}
	}
}

func watchMeetsCompaction(ctx context.Context, _ testCluster, client *clientv3.Client) error {
	var last int64
	for range 3 {
		put, err := client.Put(ctx, "setting", "")
		if err != nil {
			return err
		}
		last = put.Header.Revision
	}
	if _, err := client.Compact(ctx, last); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if response := <-client.Watch(ctx, "setting", clientv3.WithRev(last-2)); response.CompactRevision != last {
		return fmt.Errorf("the watch was not refused: %v", response)
	}
	if response := <-client.Watch(ctx, "setting", clientv3.WithRev(last)); len(response.Events) != 1 {
		return fmt.Errorf("the watch has no event: %v", response.Err())
	}
	return nil
}

func storeIsFull(ctx context.Context, _ testCluster, client *clientv3.Client) error {
	status, err := client.Status(ctx, client.Endpoints()[0])
	if err != nil {
		return err
	}
	_, err = pb.NewMaintenanceClient(client.ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: status.Header.MemberId, Alarm: pb.AlarmType_NOSPACE,
	})
	if err != nil {
		return err
	}
	if _, err := client.Put(ctx, "refused", ""); !errors.Is(err, rpctypes.ErrNoSpace) {
		return fmt.Errorf("a put to a full store: %v", err)
	}
	_, err = client.AlarmDisarm(ctx, &clientv3.AlarmMember{})
	return err
}

func startForTests(ctx context.Context, server contender, dir string) (testCluster, error) {
	if server.ours {
		return startVirtual(ctx, server)
	}
	c, err := startFresh(ctx, server, dir, 3)
	return realForTests{c}, err
}

// realForTests is a cluster with a process for each member.
type realForTests struct{ *cluster }

func (c realForTests) addresses() []string { return c.endpoints }

// reset lets the tests share the processes, which favors them: new ones would add a start to each test.
func (realForTests) reset(context.Context) error { return nil }

func (c realForTests) killLeader(ctx context.Context, client *clientv3.Client) (start func() error, err error) {
	for i, endpoint := range c.endpoints {
		status, err := client.Status(ctx, endpoint)
		if err != nil {
			return nil, err
		}
		if status.Leader != status.Header.MemberId {
			continue
		}
		if err := c.processes[i].Kill(); err != nil {
			return nil, err
		}
		c.processes[i].Wait()
		return func() (err error) {
			c.processes[i], err = c.startMember(i, "new")
			return err
		}, nil
	}
	return nil, errors.New("there is no leader")
}

func (realForTests) untilGone(ctx context.Context, client *clientv3.Client, key string) error {
	for {
		response, err := client.Get(ctx, key, clientv3.WithCountOnly())
		if err != nil || response.Count == 0 {
			return err
		}
		if err := routine.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
}

// virtualForTests is a cluster of `upkeep local --virtual`.
type virtualForTests struct {
	process *subprocess.Process
	stdin   io.Closer
	output  struct {
		Endpoints []string
		Control   string
	}
}

func startVirtual(ctx context.Context, server contender) (*virtualForTests, error) {
	cmd := exec.CommandContext(ctx, server.command[0], "local", "--virtual", "--json")
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	process, err := subprocess.Start(cmd)
	if err != nil {
		return nil, err
	}
	c := &virtualForTests{process: process, stdin: stdin}
	return c, json.NewDecoder(stdout).Decode(&c.output)
}

func (c *virtualForTests) addresses() []string { return c.output.Endpoints }

// reset starts a new cluster, as the packages for tests do.
func (c *virtualForTests) reset(ctx context.Context) error { return c.post(ctx, "/reset") }

func (c *virtualForTests) remove() {
	c.stdin.Close()
	endProcess(c.process)
}

func (c *virtualForTests) memory() (resident, anonymous int64, err error) {
	return (&cluster{processes: []*subprocess.Process{c.process}}).memory()
}

// post sends a command to `upkeep local`, which executes it.
func (c *virtualForTests) post(ctx context.Context, path string) error {
	return c.call(ctx, http.MethodPost, path, nil)
}

func (c *virtualForTests) call(ctx context.Context, method, path string, into any) error {
	request, err := http.NewRequestWithContext(ctx, method, c.output.Control+path, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s: %s", path, text)
	}
	if into == nil {
		return nil
	}
	return json.NewDecoder(response.Body).Decode(into)
}

func (c *virtualForTests) killLeader(ctx context.Context, _ *clientv3.Client) (start func() error, err error) {
	var status verbs.Status
	if err := c.call(ctx, http.MethodGet, "/status", &status); err != nil {
		return nil, err
	}
	at := slices.IndexFunc(status.Members, func(m verbs.MemberStatus) bool { return m.Role == "leader" })
	if at < 0 {
		return nil, errors.New("there is no leader")
	}
	number := status.Members[at].Number
	if err := c.post(ctx, fmt.Sprint("/kill/", number)); err != nil {
		return nil, err
	}
	return func() error { return c.post(ctx, fmt.Sprint("/start/", number)) }, c.post(ctx, "/advance?until=leader")
}

func (c *virtualForTests) untilGone(ctx context.Context, _ *clientv3.Client, key string) error {
	return c.post(ctx, "/advance?until=key-gone&key="+key)
}
