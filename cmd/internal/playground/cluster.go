package playground

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
	"github.com/upkeep-kv/upkeep/cmd/internal/labrun"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// mostMembers limits the memory of the tab.
const mostMembers = 7

// cluster adapts a virtual cluster to the console and to the commands of labs.
type cluster struct {
	*engine.Cluster
	mu struct {
		sync.Mutex
		members []labrun.Member
		flags   map[string][]string // by the name of the member
		// end is the end of the recording; see freeze.
		end *engine.Recording
	}
}

// startCluster starts the members of a lab with the given flags. source is empty, or a result of copyUpload.
func startCluster(ctx context.Context, dir string, l *lab.Lab, flags []string, source string) (c *cluster, err error) {
	c = &cluster{}
	c.mu.flags = map[string][]string{}
	for number, its := range l.FlagsFor {
		c.AddFlags(number, its...)
	}
	dir = filepath.Join(dir, "data")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	c.Cluster, err = engine.Start(engine.Settings{
		Members: l.Members, Speed: 1, DataDir: dir, From: source, BeginAtOnce: true, Listen: listenOutside(),
		Configure: func(cfg *config.Config) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if parsed, err := config.Parse(slices.Concat(flags, c.mu.flags[cfg.Name]), nil); err == nil { // package lab has checked the flags
				engine.UseFlags(cfg, parsed)
			}
		},
	})
	if err != nil {
		return nil, err
	}
	return c, c.refresh(ctx)
}

// listenOutside returns a function that opens the port of a member, with the same number as in `upkeep local`.
//
// In a tab, package net has only a network in memory, whose listeners consist of channels. The command "add" runs in the bubble, where it would
// make channels that clients must not use. So a goroutine outside of the bubble opens the ports.
func listenOutside() func(number int) (net.Listener, error) {
	var listener net.Listener
	numbers, errs := make(chan int), make(chan error)
	go func() { // ends with the tab
		for number := range numbers {
			var err error
			listener, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", 2369+10*number))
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
	source, err := engine.CopySource(ctx, filepath.Join(dir, "snapshot.db"), filepath.Join(dir, "source"), backup.OpenStore)
	if err != nil {
		return "", fmt.Errorf("reading the snapshot: %w", err)
	}
	return source, nil
}

// Do implements verbs.Cluster.
func (c *cluster) Do(ctx context.Context, command verbs.Command) (string, error) {
	if command.Verb == "client" { // it would open ports in the bubble; see listenOutside
		return "", verbs.Impossible("the playground has no endpoints for single clients; use `upkeep local --virtual`")
	}
	if command.Verb == "add" && len(c.list()) >= mostMembers {
		return "", verbs.Conflict("the playground has room for %d members; remove one first", mostMembers)
	}
	said, err := c.Cluster.Do(ctx, command)
	if slices.Contains([]string{"add", "remove", "reset", "restore"}, command.Verb) {
		err = errors.Join(err, c.refresh(ctx))
	}
	return said, err
}

// refresh updates the list of members.
func (c *cluster) refresh(ctx context.Context) error {
	status, err := c.Status(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.members = nil
	for _, m := range status.Members {
		c.mu.members = append(c.mu.members, labrun.Member{Number: m.Number, Name: m.Name, ClientURL: m.ClientURL, PeerURL: m.PeerURL, DataDir: m.DataDir})
	}
	return nil
}

func (c *cluster) list() []labrun.Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.members
}

// AddFlags implements labrun.Cluster.
func (c *cluster) AddFlags(number int, flags ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	name := fmt.Sprint("m", number)
	c.mu.flags[name] = append(c.mu.flags[name], flags...)
}

// Members implements control.Cluster.
func (c *cluster) Members(ctx context.Context) ([]control.Member, error) {
	status, err := c.Status(ctx)
	members := make([]control.Member, len(status.Members))
	for i, m := range status.Members {
		members[i] = control.Member{Number: m.Number, Name: m.Name, State: m.State, Cut: m.Cut, ClientURL: m.ClientURL, PeerURL: m.PeerURL, DataDir: m.DataDir}
	}
	return members, err
}

// Command implements control.Cluster.
func (c *cluster) Command(ctx context.Context, line string) (string, error) {
	commands, err := verbs.ParseLines(line)
	texts := make([]string, len(commands))
	for i := 0; i < len(commands) && err == nil; i++ {
		texts[i], err = c.Do(ctx, commands[i])
	}
	return strings.Join(texts, "\n"), err
}

// freeze hides all later events. It is called in the copy that answers the views, whose further events never happen in the original.
func (c *cluster) freeze(ctx context.Context) error {
	end, err := c.Cluster.Recording(ctx, math.MaxInt32)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.end = end
	return err
}

// Recording implements control.Recorder.
func (c *cluster) Recording(ctx context.Context, after int) (any, error) {
	r, err := c.Cluster.Recording(ctx, after)
	c.mu.Lock()
	defer c.mu.Unlock()
	if end := c.mu.end; err == nil && end != nil {
		r.Time, r.Last = end.Time, end.Last
		r.Events = slices.DeleteFunc(r.Events, func(event map[string]any) bool { return event["n"].(int) > end.Last })
	}
	return r, err
}
