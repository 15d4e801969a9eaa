package scenes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// frame is the state of the store and its clients after a request. It has a history, files, pages or queues.
type frame struct {
	// Request is the latest request, and Answer is the response. Refused is set if the response is an error.
	Sender  string `json:"sender,omitempty"`
	Request string `json:"request,omitempty"`
	Answer  string `json:"answer,omitempty"`
	Refused bool   `json:"refused,omitempty"`
	// Read is set if the request was a read.
	Read *read `json:"read,omitempty"`

	History *history `json:"history,omitempty"`
	Watcher *watcher `json:"watcher,omitempty"`

	Files []file `json:"files,omitempty"`
	Alarm bool   `json:"alarm,omitempty"`

	Storage *storage `json:"storage,omitempty"`
	Queues  []queue  `json:"queues,omitempty"`
}

type read struct {
	Key      string `json:"key"`
	Revision int64  `json:"revision"`
}

type history struct {
	Current   int64    `json:"current"`
	Compacted int64    `json:"compacted"`
	Changes   []change `json:"changes"`
}

type change struct {
	Key      string `json:"key"`
	Revision int64  `json:"revision"`
	Deletion bool   `json:"deletion"`
	Value    string `json:"value"`
	Version  int64  `json:"version"`
	Created  int64  `json:"created"`
}

// watcher is a client that keeps a copy of all keys.
type watcher struct {
	Next  int64             `json:"next"` // the revision of the next change that it needs
	Copy  map[string]string `json:"copy"`
	State string            `json:"state"`
	// Refused is set if the store has cancelled the watch. State then contains the reason.
	Refused bool `json:"refused"`

	stream pb.Watch_WatchClient // nil while the watcher is offline
	cancel context.CancelFunc
}

type file struct {
	Member     string `json:"member"`
	SizeBytes  int64  `json:"size"`
	QuotaBytes int64  `json:"quota"`
	Parts      parts  `json:"parts"`
}

// parts is the account of a file, in bytes.
type parts struct {
	Data    int64 `json:"data"`
	History int64 `json:"history"`
	Unused  int64 `json:"unused"`
	Free    int64 `json:"free"`
}

func partsOf(f *inspectpb.FileResponse) parts {
	return parts{f.Account.GetData(), f.Account.GetHistory(), f.Account.GetUnused(), f.Account.GetFree()}
}

// allKeys is both ends of the range that contains all keys.
var allKeys = []byte{0}

func (t *attempt) kv() pb.KVClient { return pb.NewKVClient(t.conns[0]) }

// responded notes a request and its response for the next frame.
func (t *attempt) responded(request, answer string, err error) {
	t.shown.Sender, t.shown.Request, t.shown.Answer, t.shown.Refused, t.shown.Read = "client", request, answer, err != nil, nil
	if err != nil {
		t.shown.Answer = strings.TrimPrefix(strings.TrimPrefix(status.Convert(err).Message(), "etcdserver: "), "mvcc: ")
	}
}

// tryPut sends a put, and returns its error.
func (t *attempt) tryPut(key, value string) error {
	_, err := t.kv().Put(t.ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
	if len(value) >= 1<<10 {
		value = fmt.Sprintf("(%d KiB)", len(value)>>10)
	} else if len(value) > 20 {
		value = fmt.Sprintf("(%d bytes)", len(value))
	}
	t.responded("put "+key+" "+value, "OK", err)
	return err
}

func (t *attempt) put(key, value string) { t.check(t.tryPut(key, value)) }

func (t *attempt) delete(key string) {
	_, err := t.kv().DeleteRange(t.ctx, &pb.DeleteRangeRequest{Key: []byte(key)})
	t.check(err)
	t.responded("delete "+key, "OK", nil)
}

const notFound = "not found"

// get reads a key at a revision, or at the current one if revision is 0. The attempt ends unless the result is want.
func (t *attempt) get(key string, revision int64, want string) {
	response, err := t.kv().Range(t.ctx, &pb.RangeRequest{Key: []byte(key), Revision: revision})
	t.check(err)
	request, got := fmt.Sprintf("get %s at revision %d", key, revision), notFound
	if revision == 0 {
		request, revision = "get "+key, response.Header.Revision
	}
	if len(response.Kvs) > 0 {
		got = string(response.Kvs[0].Value)
	}
	t.expect(got == want, "%s returned %q instead of %q", request, got, want)
	t.responded(request, got, nil)
	t.shown.Read = &read{key, revision}
}

// maintain executes a command of the cluster, and shows it as the given request of an operator.
func (t *attempt) maintain(command, request string) {
	t.do(command)
	t.responded(request, "OK", nil)
	t.shown.Sender = "operator"
}

// watch connects the watcher. It asks for all changes from its next revision on.
func (t *attempt) watch() {
	w := t.shown.Watcher
	ctx, cancel := context.WithCancel(t.ctx)
	w.cancel = cancel
	stream, err := pb.NewWatchClient(t.conns[0]).Watch(ctx)
	t.check(err)
	create := &pb.WatchCreateRequest{Key: allKeys, RangeEnd: allKeys, StartRevision: w.Next}
	t.check(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
	_, err = stream.Recv() // confirms the watch
	t.check(err)
	w.stream, w.State, w.Refused = stream, "connected", false
}

// receive lets the watcher handle the next response of its watch.
func (t *attempt) receive() {
	w := t.shown.Watcher
	t.do("advance 1s")
	response, err := w.stream.Recv()
	t.check(err)
	for _, e := range response.Events {
		if w.Next = e.Kv.ModRevision + 1; e.Type == mvccpb.Event_DELETE {
			delete(w.Copy, string(e.Kv.Key))
		} else {
			w.Copy[string(e.Kv.Key)] = string(e.Kv.Value)
		}
	}
	if response.CompactRevision != 0 {
		t.disconnect()
		w.State, w.Refused = fmt.Sprintf("error: compacted at revision %d", response.CompactRevision), true
	}
}

func (t *attempt) disconnect() {
	w := t.shown.Watcher
	w.cancel()
	w.stream, w.State = nil, "offline"
}

// readAll replaces the copy of the watcher with the current keys.
func (t *attempt) readAll() {
	response, err := t.kv().Range(t.ctx, &pb.RangeRequest{Key: allKeys, RangeEnd: allKeys})
	t.check(err)
	revision := response.Header.Revision
	w := &watcher{Next: revision + 1, Copy: map[string]string{}, State: fmt.Sprintf("has read all keys at revision %d", revision)}
	for _, kv := range response.Kvs {
		w.Copy[string(kv.Key)] = string(kv.Value)
	}
	t.shown.Watcher = w
}

// showHistory adds a frame with the history that the store has, and moves the story to it.
func (t *attempt) showHistory() {
	response, err := inspectpb.NewInspectClient(t.conns[0]).History(t.ctx, &inspectpb.HistoryRequest{Key: allKeys, RangeEnd: allKeys})
	t.check(err)
	h := &history{Current: response.Revisions.Current, Compacted: max(0, response.Revisions.Compacted), Changes: []change{}}
	for _, key := range response.Keys {
		for _, c := range key.Changes {
			h.Changes = append(h.Changes, change{string(key.Key), c.Revision, c.Deletion, string(c.Value), c.Version, c.CreateRevision})
		}
	}
	t.shown.History = h
	t.addFrame()
}

// showFiles adds a frame with the database files of all members, and moves the story to it.
func (t *attempt) showFiles() {
	t.do("advance 1s") // the members commit their batches
	t.shown.Files = nil
	for i, conn := range t.conns {
		f, err := inspectpb.NewInspectClient(conn).File(t.ctx, &inspectpb.FileRequest{})
		t.check(err)
		t.shown.Files = append(t.shown.Files, file{fmt.Sprint("m", i+1), f.FileBytes, f.QuotaBytes, partsOf(f)})
	}
	status, err := pb.NewMaintenanceClient(t.conns[0]).Status(t.ctx, &pb.StatusRequest{})
	t.check(err)
	t.shown.Alarm = slices.ContainsFunc(status.Errors, func(e string) bool { return strings.Contains(e, "NOSPACE") })
	t.addFrame()
}

func (t *attempt) addFrame() {
	f := t.shown
	if f.Watcher != nil {
		w := *f.Watcher
		w.Copy = maps.Clone(w.Copy)
		f.Watcher = &w
	}
	t.next = cue{From: len(t.footage.Frames), Until: len(t.footage.Frames)}
	t.footage.Frames = append(t.footage.Frames, f)
}
