package command

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	perfDuration = 60 * time.Second
	perfPrefix   = "/etcdctl-check-perf/"
	scalePrefix  = "/etcdctl-check-datascale/"

	loadKeyBytes   = 256
	loadValueBytes = 1024

	// Limits for passing the check. Source: etcdctl.
	perfEnough  = 0.9 // fraction of the requested rate
	perfSlowest = 500 * time.Millisecond
	perfStddev  = 100 * time.Millisecond
	perfErrors  = 10
)

// workload defines how much the checks write. "check perf" writes perfRate pairs per second with perfClients clients.
// "check datascale" writes scalePairs pairs in total with scaleClients clients.
type workload struct{ perfRate, perfClients, scalePairs, scaleClients int }

// workloadOf returns the workload with the given short or long name.
func workloadOf(name string) (workload, error) {
	switch name {
	case "s", "small":
		return workload{150, 50, 10_000, 50}, nil
	case "m", "medium":
		return workload{1000, 200, 100_000, 200}, nil
	case "l", "large":
		return workload{8000, 500, 1_000_000, 500}, nil
	case "xl", "xLarge":
		return workload{15000, 1000, 3_000_000, 1000}, nil
	}
	return workload{}, fail(exitBadFeature, fmt.Errorf("unknown load option %s", name))
}

type loadFlags struct {
	load, prefix            string
	autoCompact, autoDefrag bool
}

func (f *loadFlags) command(name, short, prefix string) *cobra.Command {
	cmd := &cobra.Command{Use: name + " [options]", Args: noArguments, Short: short}
	cmd.Flags().StringVar(&f.load, "load", "s", "how much to write: s, m, l or xl")
	cmd.Flags().StringVar(&f.prefix, "prefix", prefix, "prefix of the keys to write")
	cmd.Flags().BoolVar(&f.autoCompact, "auto-compact", false, "compact the history afterwards")
	cmd.Flags().BoolVar(&f.autoDefrag, "auto-defrag", false, "defragment the members afterwards")
	return cmd
}

func newCheckPerf(a *app) *cobra.Command {
	var f loadFlags
	cmd := f.command("perf", "Writes for one minute and checks whether the cluster keeps up", perfPrefix)
	cmd.RunE = f.run(a, "'etcdctl del --prefix %[1]s'", func(client *clientv3.Client, load workload) error {
		ctx, stop := untilSignal(cmd.Context())
		defer stop()
		timed, cancel := context.WithTimeout(ctx, perfDuration)
		defer cancel()
		shown := a.startProgress("writing for a minute, seconds", humanize.Comma)
		m := a.write(timed, cmd, client.Endpoints(), load.perfClients, math.MaxInt, load.perfRate, f.prefix, func(_, elapsed int64) {
			shown.set(elapsed, int64(perfDuration/time.Second))
		})
		shown.end()
		if m.failed != nil {
			return m.failed
		}
		stop() // the first signal ends only the writing; the next one ends the program
		if err := f.cleanUp(cmd.Context(), a, client); err != nil {
			return err
		}
		if !m.judge(a.out, load.perfRate) {
			return failed(exitError)
		}
		return nil
	})
	return cmd
}

// judge prints the measurements and the result, and reports whether the check passed.
func (m *measured) judge(out io.Writer, rate int) bool {
	pass := true
	line := func(good bool, whenGood, whenNot string, value any) {
		pass = pass && good
		if good {
			fmt.Fprintf(out, "PASS: "+whenGood+"\n", value)
		} else {
			fmt.Fprintf(out, whenNot+"\n", value)
		}
	}
	throughput := float64(m.count)/m.took.Seconds() + 1
	line(throughput > perfEnough*float64(rate), "Throughput is %d writes/s", "FAIL: Throughput too low: %d writes/s", int(throughput))
	line(m.slowest <= perfSlowest, "Slowest request took %fs", "Slowest request took too long: %fs", m.slowest.Seconds())
	line(m.stddev() <= perfStddev.Seconds(), "Stddev is %fs", "Stddev too high: %fs", m.stddev())
	if m.errors > perfErrors {
		fmt.Fprintln(out, "FAIL: too many errors")
		for text, n := range m.texts {
			fmt.Fprintf(out, "FAIL: ERROR(%v) -> %d\n", text, n)
		}
		pass = false
	}
	if pass {
		fmt.Fprintln(out, "PASS")
	} else {
		fmt.Fprintln(out, "FAIL")
	}
	return pass
}

func newCheckDatascale(a *app) *cobra.Command {
	var f loadFlags
	cmd := f.command("datascale", "Writes many keys and measures how much memory a member needs for them", scalePrefix)
	cmd.RunE = f.run(a, "etcdctl del --prefix %[1]s", func(client *clientv3.Client, load workload) error {
		ctx, stop := untilSignal(cmd.Context())
		defer stop()
		before, err := a.residentBytes(ctx, client.Endpoints()[0])
		if err != nil {
			return fmt.Errorf("failed to read process_resident_memory_bytes: %w", err)
		}
		fmt.Fprintf(a.out, "Start data scale check for work load [%d key-value pairs, %d bytes per key-value, %d concurrent clients].\n",
			load.scalePairs, loadValueBytes, load.scaleClients)
		shown := a.startProgress("writing pairs", humanize.Comma)
		m := a.write(ctx, cmd, client.Endpoints(), load.scaleClients, load.scalePairs, 0, f.prefix, func(n, _ int64) { shown.set(n, int64(load.scalePairs)) })
		shown.end()
		if m.failed != nil {
			return m.failed
		}
		after, unknown := a.residentBytes(ctx, client.Endpoints()[0])
		stop() // the first signal ends only the writing; the next one ends the program
		if err := f.cleanUp(cmd.Context(), a, client); err != nil {
			return err
		}
		if unknown != nil {
			return fmt.Errorf("failed to read process_resident_memory_bytes: %w", unknown)
		}
		if m.errors > 0 {
			fmt.Fprintln(a.out, "FAIL: too many errors")
			for text, n := range m.texts {
				fmt.Fprintf(a.out, "FAIL: ERROR(%v) -> %d\n", text, n)
			}
			return failed(exitError)
		}
		fmt.Fprintf(a.out, "PASS: Approximate system memory used : %v MB.\n", strconv.FormatFloat((after-before)/1024/1024, 'f', 2, 64))
		return nil
	})
	return cmd
}

// run returns the function of a command that connects and calls check. It refuses to do so if keys with the check's prefix exist,
// because the check would overwrite and delete them.
func (f *loadFlags) run(a *app, remedy string, check func(*clientv3.Client, workload) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		load, err := workloadOf(f.load)
		if err != nil {
			return err
		}
		return a.whenConnected(cmd, func(client *clientv3.Client, _ printer.Printer) error {
			ctx, cancel := a.timeout(cmd)
			defer cancel()
			resp, err := client.Get(ctx, f.prefix, clientv3.WithPrefix(), clientv3.WithLimit(1))
			if err != nil {
				return err
			}
			if len(resp.Kvs) > 0 {
				return fail(exitBadInput, fmt.Errorf("prefix %s has keys. Delete with %s first",
					cmdline.Quote(f.prefix), f.deletion(a, remedy)))
			}
			return check(client, load)
		})
	}
}

// deletion returns the command that deletes the prefix. It has the form of etcdctl's message, if that can be pasted.
func (f *loadFlags) deletion(a *app, etcdFormat string) string {
	switch {
	case strings.HasPrefix(f.prefix, "-"):
		return cmdline.Ctl("del --prefix --", f.prefix)
	case len(a.connection) > 0 || cmdline.Word(f.prefix) != f.prefix:
		return cmdline.Ctl("del --prefix", f.prefix)
	}
	return fmt.Sprintf(etcdFormat, f.prefix)
}

// cleanUp deletes the keys that the check has written. With --auto-compact and --auto-defrag, it also compacts the
// history and defragments the members.
func (f *loadFlags) cleanUp(ctx context.Context, a *app, client *clientv3.Client) error {
	deleted, err := client.Delete(ctx, f.prefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	rev := deleted.Header.Revision
	if f.autoCompact {
		fmt.Fprintf(a.out, "Compacting with revision %d\n", rev)
		if _, err := client.Compact(ctx, rev, clientv3.WithCompactPhysical()); err != nil {
			return err
		}
		fmt.Fprintf(a.out, "Compacted with revision %d\n", rev)
	}
	if !f.autoDefrag {
		return nil
	}
	for _, endpoint := range client.Endpoints() {
		fmt.Fprintf(a.out, "Defragmenting %q\n", endpoint)
		if _, err := client.Defragment(ctx, endpoint); err != nil {
			return err
		}
		fmt.Fprintf(a.out, "Defragmented %q\n", endpoint)
	}
	return nil
}

// measured contains the results of the writes.
type measured struct {
	mu         sync.Mutex
	count      int
	errors     int
	texts      map[string]int
	slowest    time.Duration
	sum, sumSq float64 // sums over the durations of the writes, in seconds
	took       time.Duration
	failed     error // set if the clients could not be created
}

func (m *measured) stddev() float64 {
	if m.count == 0 {
		return 0
	}
	mean := m.sum / float64(m.count)
	return math.Sqrt(max(0, m.sumSq/float64(m.count)-mean*mean))
}

func (m *measured) add(took time.Duration, err error) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.errors++
		m.texts[err.Error()]++
		return int64(m.count)
	}
	m.count++
	m.slowest = max(m.slowest, took)
	m.sum += took.Seconds()
	m.sumSq += took.Seconds() * took.Seconds()
	return int64(m.count)
}

// write puts the given number of pairs into the cluster with these endpoints, divided among the given number of clients.
// Each client has its own connection.
// rate limits the pairs per second, unless it is 0. If ctx ends, write stops early. After each pair, it calls progress
// with the number of pairs written and the seconds elapsed.
func (a *app) write(ctx context.Context, cmd *cobra.Command, endpoints []string, clients, pairs, rate int, prefix string, progress func(n, seconds int64)) *measured {
	m := &measured{texts: map[string]int{}}
	pool := make([]*clientv3.Client, clients)
	for i := range pool {
		client, err := a.clientFor(endpoints)
		if err != nil {
			m.failed = err
			return m
		}
		defer closeClient(client)
		pool[i] = client
	}
	keys := make(chan string)
	var wait sync.WaitGroup
	value := string(make([]byte, loadValueBytes))
	start := time.Now()
	for _, client := range pool {
		wait.Go(func() {
			for key := range keys {
				begun := time.Now()
				ctx, cancel := a.timeout(cmd) // not derived from ctx, so that the end of ctx does not interrupt a write
				_, err := client.Put(ctx, key, value)
				cancel()
				progress(m.add(time.Since(begun), err), int64(time.Since(start)/time.Second))
			}
		})
	}
	offer(ctx, keys, pairs, rate, prefix, start)
	close(keys)
	wait.Wait()
	m.took = time.Since(start)
	return m
}

// offer sends random keys to the clients. rate limits the average number of keys per second since start, unless it is
// 0.
func offer(ctx context.Context, keys chan<- string, pairs, rate int, prefix string, start time.Time) {
	random := make([]byte, loadKeyBytes)
	for i := range pairs {
		if rate > 0 && routine.Sleep(ctx, time.Until(start.Add(time.Duration(i)*time.Second/time.Duration(rate)))) != nil {
			return
		}
		_, _ = rand.Read(random) // never fails
		select {
		case keys <- prefix + string(random):
		case <-ctx.Done():
			return
		}
	}
}

// residentBytes returns the resident memory of a member's process, as reported by its metrics.
func (a *app) residentBytes(ctx context.Context, endpoint string) (float64, error) {
	spec, err := a.clientSpec([]string{endpoint})
	if err != nil {
		return 0, err
	}
	cfg, err := clientv3.NewClientConfig(spec, a.logger())
	if err != nil {
		return 0, err
	}
	url := endpoint
	if !strings.Contains(url, "://") {
		if url = "http://" + endpoint; cfg.TLS != nil {
			url = "https://" + endpoint
		}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	transport := &http.Transport{TLSClientConfig: cfg.TLS}
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport}).Do(request)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		if value, ok := bytes.CutPrefix(lines.Bytes(), []byte("process_resident_memory_bytes ")); ok {
			return strconv.ParseFloat(string(value), 64)
		}
	}
	return 0, errors.Join(errors.New("no such metric at "+url), lines.Err())
}
