package main

import (
	"cmp"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/tests/e2e/bench/wide"
)

// wideKeys is the size of the large store.
const wideKeys = 200_000

// wide times all operations; see the package of that name. The row interleaves the servers by itself, and ignores
// --rounds.
func (b *bench) wide(ctx context.Context) error {
	// Without collections, each large answer would go to memory that the kernel must provide first.
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	c := b.wideConfig()
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	results, err := wide.Run(ctx, c)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil {
		err = fmt.Errorf("%w; raise --limit, or select fewer --operations", err)
	}
	if len(results) == 0 {
		return err
	}
	fmt.Print(wideTable(results, b.servers))
	fmt.Printf("\n%s The row took %s.\n\n", wideSummary(results, b.servers), time.Since(began).Round(time.Second))
	if usesCgo(c.Programs[0].Ctl) != usesCgo(c.Programs[1].Ctl) {
		b.note("Only one of %s and %s was built with cgo, which adds up to a millisecond to each of its commands.",
			c.Programs[0].Ctl, c.Programs[1].Ctl)
	}
	if failed := slices.DeleteFunc(results, func(r wide.Result) bool { return r.Err == nil }); len(failed) > 0 {
		err = errors.Join(err, fmt.Errorf("%d operations have failed; the first is %s", len(failed), failed[0]))
	}
	return err
}

func usesCgo(program string) bool {
	info, err := buildinfo.ReadFile(program)
	return err == nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"})
}

func (b *bench) wideConfig() wide.Config {
	c := wide.Config{Only: b.operations, Each: b.operationTime, Keys: wideKeys, Dir: b.dir, Progress: io.Discard}
	if b.verbose {
		c.Progress = os.Stderr
	}
	for i, server := range b.servers {
		c.Programs[i] = wide.Program{
			Name: server.name, Ours: server.ours, Ctl: server.tool(), Utl: b.offlineTool(server),
			Start: func(members int, scheme string, flags []string) (*wide.Cluster, error) {
				return b.startWide(server, members, scheme, flags)
			},
		}
	}
	return c
}

func (b *bench) startWide(server contender, members int, scheme string, flags []string) (*wide.Cluster, error) {
	dir, err := os.MkdirTemp(b.dir, server.name)
	if err != nil {
		return nil, err
	}
	server.command = slices.Concat(server.command, flags)
	c, err := newCluster(server, dir, members)
	if err != nil {
		return nil, err
	}
	for i, endpoint := range c.endpoints {
		c.endpoints[i] = scheme + strings.TrimPrefix(endpoint, "http")
	}
	if err := c.start(); err != nil {
		c.remove()
		return nil, err
	}
	cpu := func() (time.Duration, error) {
		used, err := c.cpuTime()
		if err != nil {
			return 0, fmt.Errorf("a member may have ended: %w\n%s", err, c.logTail())
		}
		return used, nil
	}
	return &wide.Cluster{Endpoints: c.endpoints, CPU: cpu, Stop: c.remove}, nil
}

// wideTable lists the operations that have succeeded, the one with the largest share first.
func wideTable(results []wide.Result, servers [2]contender) string {
	first, second := servers[0].name, servers[1].name
	table := [][]string{{
		"operation, interface, setting", first + " ms", second + " ms", "share", "noise",
		first + ": server CPU ms", second + ": server CPU ms", "client ms", "fsync ms", "bcrypt ms", "note",
	}}
	ms := func(d time.Duration) string {
		if d == 0 {
			return "-"
		}
		if d < time.Millisecond {
			return fmt.Sprintf("%.3f", d.Seconds()*1000)
		}
		return number(d.Seconds() * 1000)
	}
	worstFirst := func(a, b wide.Result) int { return cmp.Compare(b.Share, a.Share) }
	for _, r := range slices.SortedStableFunc(slices.Values(results), worstFirst) {
		if r.Err != nil {
			continue
		}
		var notes []string
		if r.Slower() {
			notes = append(notes, "SLOWER")
		}
		if limit := r.Limit(); limit != wide.NoLimit {
			notes = append(notes, "limit: "+string(limit))
		}
		table = append(table, []string{
			r.Name, ms(r.Took[0]), ms(r.Took[1]), number(r.Share), number(r.Low) + " to " + number(r.High),
			ms(r.CPU[0]), ms(r.CPU[1]), ms(r.Floor.Client), ms(r.Floor.Fsync), ms(r.Floor.Bcrypt),
			strings.Join(notes, "; "),
		})
	}
	return renderMarkdown(table)
}

func wideSummary(results []wide.Result, servers [2]contender) string {
	var measured, slower, half int
	limits := map[wide.Limit]int{}
	for _, r := range results {
		if r.Err != nil {
			continue
		}
		measured++
		if r.Slower() {
			slower++
		}
		if r.Share <= 0.5 {
			half++
		}
		limits[r.Limit()]++
	}
	return fmt.Sprintf("Of %d operations, %d are slower on %s beyond the noise, and %d take at most half of the time "+
		"of %s.\nOf the other %d, %d cannot reach half. Their limit is the client in %d, the command itself in %d, "+
		"an fsync in %d, and bcrypt in %d.",
		measured, slower, servers[1].name, half, servers[0].name, measured-half, measured-limits[wide.NoLimit],
		limits[wide.ClientLimit], limits[wide.CommandLimit], limits[wide.FsyncLimit], limits[wide.BcryptLimit])
}
