package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// When the member list contains new URLs for a member of etcd, the member may still use the old ones. So its streams must stay open.
// Closing them would lose the messages in flight. It does not matter what the member has run before etcd.
func TestEtcdKeepsStreamsWhenItsURLsChange(t *testing.T) {
	disk := testfs.NewMem()
	disk.MkdirAll("snap", 0o700)
	a, err := New(Config{
		ID: 1, ClusterID: clusterID, EtcdVersion: "3.7.3", FS: disk, SnapDir: "snap",
		Dial: func(context.Context, string) (net.Conn, error) { return nil, errors.New("refused") },

		Excludes: func(uint64) error { return errors.New("outdated") },
	})
	if err != nil {
		t.Fatal(err)
	}
	a.Attach(chanNode(make(chan *raftpb.Message, 10)), fakeForwarder{})
	a.AddPeer(2, []string{urlOf(2)})
	server := httptest.NewServer(a.EtcdHandler())
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/raft/stream/message/2", nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"X-Server-From": "2", "X-Server-Version": "3.7.3", "X-Min-Cluster-Version": "3.0.0",
		"X-Etcd-Cluster-Id": strconv.FormatUint(clusterID, 16), "X-Raft-To": "1",
	} {
		request.Header.Set(name, value)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(response, err)
	}
	arrived := make(chan uint64) // indexes of messages; closed when the stream ends
	go func() {
		defer close(arrived)
		for {
			var size uint64
			if binary.Read(response.Body, binary.BigEndian, &size) != nil {
				return
			}
			data, m := make([]byte, size), new(raftpb.Message)
			if _, err := io.ReadFull(response.Body, data); err != nil || proto.Unmarshal(data, m) != nil {
				return
			}
			arrived <- m.GetIndex()
		}
	}()
	for _, host := range []uint64{2, 3, 4} {
		a.UpdatePeer(2, []string{urlOf(host)})
		for got, open := uint64(0), true; got != host; {
			a.Send([]*raftpb.Message{message(raftpb.MsgHeartbeat, 1, 2, host)}) // dropped until the stream is open
			select {
			case got, open = <-arrived:
				if !open {
					t.Fatalf("the stream ended when the member's URL changed to %s", urlOf(host))
				}
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	server.CloseClientConnections()
	for range arrived {
	}
	response.Body.Close()
	a.Close()
	server.Close()
}

// overloaded is a node that accepts no proposals.
type overloaded struct{ chanNode }

func (overloaded) Step(ctx context.Context, _ *raftpb.Message) error {
	<-ctx.Done()
	return ctx.Err()
}

// A proposal that an overloaded leader does not accept must not end the stream, which also carries responses to heartbeats.
func TestEtcdProposalIsDroppedUnderOverload(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s := service{transport: &Transport{config: Config{ID: 1}, ctx: t.Context()}}
	m := &raftpb.Message{Type: raftpb.MsgProp.Enum(), To: new(uint64(1))}
	if err := s.propose(ctx, overloaded{}, 2, m); err != nil {
		t.Errorf("proposal to an overloaded node: %v", err)
	}
	cancel()
	if err := s.propose(ctx, overloaded{}, 2, m); !errors.Is(err, context.Canceled) {
		t.Errorf("after the stream has ended: %v", err)
	}
}

// installing is a node that records what is installed.
type installing struct {
	chanNode
	steps *[]string
}

func (n installing) InstallSnapshot(_ *raftpb.Message, file string) error {
	*n.steps = append(*n.steps, "install "+file)
	return nil
}

// The members in a database of etcd may be wrong, so it must be corrected before it is installed. If that fails, it must not be installed.
func TestDatabaseOfEtcdIsCorrectedFirst(t *testing.T) {
	var steps []string
	refusal := errors.New("damaged")
	disk := testfs.NewMem()
	disk.MkdirAll("snap", 0o700)
	a, err := New(Config{ID: 1, ClusterID: clusterID, FS: disk, SnapDir: "snap", Correct: func(file string, snap *raftpb.Snapshot) error {
		voters := snap.GetMetadata().GetConfState().GetVoters()
		steps = append(steps, fmt.Sprint("correct ", file, voters))
		if voters[0] == 2 {
			return nil
		}
		return refusal
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	a.Attach(installing{steps: &steps}, fakeForwarder{})
	receive := func(index, voter uint64) error {
		m := &raftpb.Message{Type: raftpb.MsgSnap.Enum(), From: new(uint64(2)), Snapshot: &raftpb.Snapshot{
			Metadata: &raftpb.SnapshotMetadata{Index: new(index), ConfState: &raftpb.ConfState{Voters: []uint64{voter}}},
		}}
		s := service{transport: a}
		return s.receiveFromEtcd(t.Context(), m, strings.NewReader("database"))
	}
	if err := receive(7, 2); err != nil {
		t.Error(err)
	}
	if err := receive(8, 3); !errors.Is(err, refusal) {
		t.Errorf("a database that cannot be corrected: %v", err)
	}
	accepted, refused := filepath.Join("snap", SnapshotFile(7)), filepath.Join("snap", SnapshotFile(8))
	want := []string{"correct " + accepted + "[2]", "install " + accepted, "correct " + refused + "[3]"}
	if !slices.Equal(steps, want) {
		t.Errorf("steps %q, want %q", steps, want)
	}
	if _, err := disk.Stat(refused); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the refused file is still there: %v", err)
	}
}
