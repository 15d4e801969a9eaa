package recovery

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/harness/links"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// TestProcessReturns repeats TestReturn of tests/virtual/returning with real processes, files and sockets. A stopped
// member misses more data than the others keep in memory. It returns over a link of 25 MiB/s while clients write
// 5 MiB/s.
func TestProcessReturns(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	const (
		missed    = 64 << 20
		value     = 100 << 10
		link      = 25 << 20
		perSecond = 5 << 20
	)
	network := links.New()
	t.Cleanup(network.Close)
	members, pids := make([]*proc.Member, 3), make([]atomic.Int64, 3)
	var listens, initial []string
	for i := range members {
		listen := fmt.Sprintf("127.0.0.1:%d", ports.Free(t, 1)[0])
		address, err := network.Join(nameOf(i), listen, func() int { return int(pids[i].Load()) })
		if err != nil {
			t.Fatal(err)
		}
		listens, initial = append(listens, listen), append(initial, nameOf(i)+"=http://"+address)
	}
	program, dir := proc.Build(t, "upkeep"), t.TempDir()
	for i := range members {
		_, peerURL, _ := strings.Cut(initial[i], "=")
		members[i] = proc.Prepare(t, program, nameOf(i), filepath.Join(dir, nameOf(i)), peerURL,
			"--listen-peer-urls=http://"+listens[i], "--initial-cluster="+strings.Join(initial, ","), "--upkeep-defrag=false")
		members[i].Append(proc.Steady()...)
		members[i].Launch()
		pids[i].Store(int64(members[i].Pid()))
	}
	for _, m := range members {
		m.WaitReady()
	}

	last := len(members) - 1
	back := members[last]
	back.Stop()
	pids[last].Store(0)
	text := strings.Repeat("v", value)
	client := members[0].Client()
	put := func(key string) {
		if _, err := client.Put(t.Context(), key, text); err != nil {
			t.Error(err)
		}
	}
	for i := range missed / value {
		put(fmt.Sprint("missed", i))
	}
	sent := stateTransfers(t, members[:last])
	stop, ended := make(chan struct{}), make(chan int)
	go func() { // clients write while the member catches up
		n := 0
		for tick := time.Tick(time.Second * value / perSecond); ; n++ {
			select {
			case <-stop:
				ended <- n
				return
			case <-tick:
				put(fmt.Sprint("live", n%50))
			}
		}
	}()
	network.Limit(nameOf(last), link)
	received, start := network.Received(nameOf(last)), time.Now()
	back.Launch()
	pids[last].Store(int64(back.Pid()))
	back.WaitReady()
	took := time.Since(start)
	close(stop)
	lacked := missed + <-ended*value
	ratio := float64(network.Received(nameOf(last))-received) / float64(lacked)
	t.Logf("ready after %v; received %.2f bytes per byte missed", took, ratio)
	if ratio > 1.2 {
		t.Errorf("received %.2f bytes per byte missed, want at most 1.2", ratio)
	}
	if n := stateTransfers(t, members[:last]) - sent; n > 0 {
		t.Errorf("%d state transfers were started; the log should have been enough", n)
	}
}

func nameOf(i int) string { return fmt.Sprint("m", i) }

// stateTransfers returns how many state transfers the members have started, including failed ones.
func stateTransfers(t *testing.T, members []*proc.Member) (n int) {
	for _, m := range members {
		_, metrics := proc.Get(t, m.ClientURL+"/metrics")
		for line := range strings.SplitSeq(metrics, "\n") {
			name, count, _ := strings.Cut(line, " ")
			if strings.HasPrefix(name, "etcd_network_snapshot_send_success{") || strings.HasPrefix(name, "etcd_network_snapshot_send_failures{") {
				sent, err := strconv.Atoi(count)
				if err != nil {
					t.Fatal(err)
				}
				n += sent
			}
		}
	}
	return n
}
