package transport

import (
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// alteringService changes one byte of the first transfer that it receives.
type alteringService struct {
	*service
	altered atomic.Bool
}

func (s *alteringService) Snapshot(stream peerpb.Peer_SnapshotServer) error {
	return s.service.Snapshot(alteringStream{stream, s})
}

type alteringStream struct {
	peerpb.Peer_SnapshotServer
	service *alteringService
}

func (s alteringStream) Recv() (*peerpb.SnapshotChunk, error) {
	chunk, err := s.Peer_SnapshotServer.Recv()
	if err == nil && s.service.altered.CompareAndSwap(false, true) {
		chunk.Data[0] ^= 1
	}
	return chunk, err
}

// The sender repeats a transfer that does not match its checksum.
func TestChecksumOfTransfer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, nil), start(t, network, 2, nil)
		b.stopServer()
		listener, err := network.Host(hostOf(2)).Listen(2380)
		if err != nil {
			t.Fatal(err)
		}
		receiver := &alteringService{service: &service{transport: b.Transport}}
		b.server = grpc.NewServer()
		peerpb.RegisterPeerServer(b.server, receiver)
		b.served.Go(func() { b.server.Serve(listener) })
		connect(a, b)

		img := randomImage(3*chunkBytes + 17)
		a.SendSnapshot(snapshotOf(1, 2, 5, img))
		if !outcome(t, a, time.Minute) {
			t.Fatal("the transfer was reported as failed")
		}
		checkInstalled(t, b, 5, img.data)
	})
}
