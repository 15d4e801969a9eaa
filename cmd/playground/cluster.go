package playground

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// mostMembers limits the memory of the tab.
const mostMembers = 7

// cluster adapts a virtual cluster to the console.
type cluster struct {
	*localcluster.Cluster
	control.Holder
	mu struct {
		sync.Mutex
		// end is the end of the recording; see freeze.
		end *engine.Recording
	}
}

// startCluster starts the members of a lab with the given flags. source is empty, or a result of copyUpload.
func startCluster(dir string, basePort int, l *lab.Lab, flags []string, source string) (c *cluster, err error) {
	c = &cluster{}
	dir = filepath.Join(dir, "data")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	// The token determines the IDs of the members, which the commands in shared links may contain.
	flags = append([]string{"--initial-cluster-token=etcd-cluster"}, flags...)
	plan := localcluster.Plan{Members: l.Members, BasePort: basePort, Dir: dir, Flags: flags}
	c.Cluster, err = localcluster.StartVirtual(localcluster.Config{
		Plan: plan, FlagsFor: l.FlagsFor, Allow: c.allow,
		Engine: engine.Settings{Speed: 1, From: source, BeginAtOnce: true, Listen: listenOutside(plan)},
	})
	if err != nil {
		return nil, err
	}
	c.Holder = c.Console().(control.Holder)
	return c, nil
}

// listenOutside returns a function that opens the port of a member, with the same number as in `upkeep local`.
//
// In a tab, package net has only a network in memory, whose listeners consist of channels. The command "add" runs in the bubble, where it would
// make channels that clients must not use. So a goroutine outside of the bubble opens the ports.
func listenOutside(plan localcluster.Plan) func(number int) (net.Listener, error) {
	var listener net.Listener
	numbers, errs := make(chan int), make(chan error)
	go func() { // ends with the tab
		for number := range numbers {
			var err error
			listener, err = plan.Listen(number)
			errs <- err
		}
	}()
	return func(number int) (net.Listener, error) {
		numbers <- number
		err := <-errs
		return listener, err
	}
}

// copyUpload checks the snapshot that the page has stored in dir, and returns the source for a cluster with its data.
func copyUpload(ctx context.Context, dir string) (string, error) {
	source, err := engine.CopySource(ctx, filepath.Join(dir, "snapshot.db"), filepath.Join(dir, "source"),
		backup.OpenStore, io.Discard)
	if err != nil {
		return "", fmt.Errorf("reading the snapshot: %w", err)
	}
	return source, nil
}

// allow refuses the commands that are impossible in a tab.
func (c *cluster) allow(command verbs.Command) error {
	if command.Verb == "client" { // it would open ports in the bubble; see listenOutside
		return verbs.Impossible("the playground has no endpoints for single clients; use `upkeep local --virtual`")
	}
	if command.Verb == "add" && len(c.List()) >= mostMembers {
		return verbs.Conflict("the playground has room for %d members; remove one first", mostMembers)
	}
	return nil
}

// freeze hides all later events. It is called before the views are answered, whose effects are undone afterwards.
func (c *cluster) freeze(ctx context.Context) error {
	end, err := c.Events(ctx, math.MaxInt32)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.end = end
	return err
}

// Recording implements control.Recorder.
func (c *cluster) Recording(ctx context.Context, after int) (any, error) {
	r, err := c.Events(ctx, after)
	c.mu.Lock()
	defer c.mu.Unlock()
	if end := c.mu.end; err == nil && end != nil {
		r.Time, r.Last = end.Time, end.Last
		r.Events = slices.DeleteFunc(r.Events, func(event map[string]any) bool { return event["n"].(int) > end.Last })
	}
	return r, err
}
