package stories

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// This file has the actions whose calls outlast their step.

// begin opens a call that lasts until end is called or the story ends, and reads the first response.
func (c client) begin(method string, request, first proto.Message) (next receiver, end func(), err error) {
	ctx, cancel := context.WithCancel(c.ctx)
	defer time.AfterFunc(c.realPatience(), cancel).Stop()
	next = c.open(ctx, method, request)
	return next, cancel, next(first)
}

func (c client) beginWatch(create *pb.WatchCreateRequest) (next receiver, end func(), err error) {
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	return c.begin("Watch/Watch", request, &pb.WatchResponse{})
}

type watcher struct {
	seen proc.Buffer
	end  func()
}

// watch creates a watcher. With an argument, it begins that many revisions in the past.
func (c client) watch(args []string) (string, error) {
	create := &pb.WatchCreateRequest{Key: firstKey, RangeEnd: endOfKeys}
	var now pb.RangeResponse // the read also makes the member catch up
	if err := c.call("KV/Range", &pb.RangeRequest{Key: firstKey}, &now); err != nil {
		return "", err
	}
	if len(args) > 0 {
		create.StartRevision = max(1, now.Header.Revision+1-number(args[0]))
	}
	next, end, err := c.beginWatch(create)
	if err != nil {
		return "", err
	}
	w := &watcher{end: end}
	c.watchers = append(c.watchers, w)
	go w.follow(next)
	return "", nil
}

func (w *watcher) follow(next receiver) {
	for {
		var r pb.WatchResponse
		if err := next(&r); err != nil {
			fmt.Fprint(&w.seen, " ", observation("", err))
			return
		}
		for _, e := range r.Events {
			fmt.Fprintf(&w.seen, " %v %s=%s", e.Type, e.Kv.Key, e.Kv.Value)
		}
		if r.Canceled {
			fmt.Fprint(&w.seen, " ", failed, "cancelled, compacted: ", r.CompactRevision > 0)
		}
	}
}

// events ends the watchers, and returns what they have received.
func (c client) events([]string) (said string, err error) {
	if len(c.watchers) == 0 {
		return "no watcher", nil
	}
	err = c.command("/advance?by=300ms")
	for start := time.Now(); said == "" || c.expected != "" && said != c.expected && time.Since(start) < patience; {
		time.Sleep(moment / 2)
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
		if err := c.call("KV/Put", &pb.PutRequest{Key: []byte("x")}, &put); err != nil {
			return "", err
		}
		create := &pb.WatchCreateRequest{Key: []byte("x"), StartRevision: put.Header.Revision - 1}
		next, end, err := c.beginWatch(create)
		if err == nil {
			err = c.call("KV/Compact", &pb.CompactionRequest{Revision: put.Header.Revision}, &pb.CompactionResponse{})
		}
		var r pb.WatchResponse
		if err == nil {
			giveUp := time.AfterFunc(c.realPatience(), end)
			err = next(&r)
			giveUp.Stop()
		}
		if end(); err != nil || r.CompactRevision > 0 {
			return "", cmp.Or[error](err, refusal("cancelled"))
		}
	}
	return "caught up", nil
}

// beginSnapshot reads the first piece of a snapshot, and returns a function that reads and checks the rest.
func (c client) beginSnapshot() (finish func() error, err error) {
	var r pb.SnapshotResponse
	next, end, err := c.begin("Maintenance/Snapshot", &pb.SnapshotRequest{}, &r)
	if err != nil {
		return nil, err
	}
	return func() (err error) {
		defer end()
		defer time.AfterFunc(long, end).Stop()
		var file []byte
		for ; err == nil; err = next(&r) {
			file = append(file, r.Blob...)
		}
		if !errors.Is(err, io.EOF) {
			return err
		}
		if sum := sha256.Sum256(file[:max(0, len(file)-sha256.Size)]); !bytes.HasSuffix(file, sum[:]) {
			return refusal("wrong checksum")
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
