package stories

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/scenario"
)

// This file has the actions whose calls outlast their step.

func (c client) beginWatch(create *pb.WatchCreateRequest) (stream scenario.Stream, end func(), err error) {
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	return c.Begin("Watch/Watch", request, &pb.WatchResponse{})
}

type watcher struct {
	seen proc.Buffer
	end  func()
}

// watch creates a watcher. With an argument, it begins that many revisions in the past.
func (c client) watch(args []string) (string, error) {
	create := &pb.WatchCreateRequest{Key: firstKey, RangeEnd: endOfKeys}
	var now pb.RangeResponse // the read also makes the member catch up
	if err := c.Call("KV/Range", &pb.RangeRequest{Key: firstKey}, &now); err != nil {
		return "", err
	}
	if len(args) > 0 {
		create.StartRevision = max(1, now.Header.Revision+1-number(args[0]))
	}
	stream, end, err := c.beginWatch(create)
	if err != nil {
		return "", err
	}
	w := &watcher{end: end}
	c.watchers = append(c.watchers, w)
	go w.follow(stream)
	return "", nil
}

func (w *watcher) follow(stream scenario.Stream) {
	for {
		var r pb.WatchResponse
		if err := stream.RecvMsg(&r); err != nil {
			fmt.Fprint(&w.seen, " ", scenario.Describe(err))
			return
		}
		for _, e := range r.Events {
			fmt.Fprintf(&w.seen, " %v %s=%s", e.Type, e.Kv.Key, e.Kv.Value)
		}
		if r.Canceled {
			fmt.Fprint(&w.seen, " ", scenario.Failed, "cancelled, compacted: ", r.CompactRevision > 0)
		}
	}
}

// watched ends the watchers, and returns what they have received.
func (c client) watched([]string) (said string, err error) {
	if len(c.watchers) == 0 {
		return "no watcher", nil
	}
	err = c.command("advance 300ms")
	for start := time.Now(); said == "" || c.Expected != "" && said != c.Expected && time.Since(start) < patience; {
		time.Sleep(scenario.Moment / 2)
		said = ""
		for _, w := range c.watchers {
			said += "[" + strings.TrimSpace(w.seen.String()) + "]"
		}
	}
	for _, w := range c.watchers {
		w.end()
	}
	c.watchers = nil
	return said, err
}

// outrun compacts the history that a new watcher needs. It tries many times, because a busy machine is often too slow.
func (c client) outrun([]string) (string, error) {
	c.uncounted = true
	for range 100 {
		var put pb.PutResponse
		if err := c.Call("KV/Put", &pb.PutRequest{Key: []byte("x")}, &put); err != nil {
			return "", err
		}
		create := &pb.WatchCreateRequest{Key: []byte("x"), StartRevision: put.Header.Revision - 1}
		stream, end, err := c.beginWatch(create)
		if err == nil {
			err = c.Call("KV/Compact", &pb.CompactionRequest{Revision: put.Header.Revision}, &pb.CompactionResponse{})
		}
		var r pb.WatchResponse
		if err == nil {
			giveUp := time.AfterFunc(c.Patience, end)
			err = stream.RecvMsg(&r)
			giveUp.Stop()
		}
		if end(); err != nil || r.CompactRevision > 0 {
			return "", cmp.Or[error](err, scenario.Refusal("cancelled"))
		}
	}
	return "caught up", nil
}

// beginSnapshot reads the first piece of a snapshot, and returns a function that reads and checks the rest.
func (c client) beginSnapshot() (finish func() error, err error) {
	var r pb.SnapshotResponse
	stream, end, err := c.Begin("Maintenance/Snapshot", &pb.SnapshotRequest{}, &r)
	if err != nil {
		return nil, err
	}
	return func() (err error) {
		defer end()
		defer time.AfterFunc(scenario.Long, end).Stop()
		var file []byte
		for ; err == nil; err = stream.RecvMsg(&r) {
			file = append(file, r.Blob...)
		}
		if !errors.Is(err, io.EOF) {
			return err
		}
		if sum := sha256.Sum256(file[:max(0, len(file)-sha256.Size)]); !bytes.HasSuffix(file, sum[:]) {
			return scenario.Refusal("wrong checksum")
		}
		return nil
	}, nil
}

func (c client) save([]string) (string, error) {
	finish, err := c.beginSnapshot()
	if err != nil {
		return "", err
	}
	return "", finish()
}

// stall begins to download a snapshot, and does not read on until the action "finish".
func (c client) stall([]string) (_ string, err error) {
	c.download, err = c.beginSnapshot()
	return "", err
}

func (c client) finish([]string) (string, error) {
	if c.download == nil {
		return "no download", nil
	}
	defer func() { c.download = nil }()
	return "", c.download()
}
