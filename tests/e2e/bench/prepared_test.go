package main

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
)

// preparedServer stores nothing. It encodes each event once, and sends it to each watcher in a separate message.
type preparedServer struct {
	etcdpb.UnimplementedKVServer
	etcdpb.UnimplementedWatchServer
	mu       sync.Mutex
	revision int64
	watchers map[keyRange][]preparedWatcher
}

type preparedWatcher struct {
	stream etcdpb.Watch_WatchServer
	id     int64
}

// preparedCodec encodes messages, except for those that are already encoded.
type preparedCodec struct{ encoding.CodecV2 }

func (c preparedCodec) Marshal(v any) (mem.BufferSlice, error) {
	if encoded, ok := v.(mem.BufferSlice); ok {
		return encoded, nil
	}
	return c.CodecV2.Marshal(v)
}

func servePrepared(ctx context.Context, endpoint string) error {
	listener, err := net.Listen("tcp", strings.TrimPrefix(endpoint, "http://"))
	if err != nil {
		return err
	}
	s := &preparedServer{watchers: map[keyRange][]preparedWatcher{}, revision: 1}
	server := grpc.NewServer(grpc.ForceServerCodecV2(preparedCodec{encoding.GetCodecV2(protocodec.Name)}),
		grpc.StaticConnWindowSize(1<<20), grpc.StaticStreamWindowSize(1<<20))
	etcdpb.RegisterKVServer(server, s)
	etcdpb.RegisterWatchServer(server, s)
	context.AfterFunc(ctx, server.Stop)
	return server.Serve(listener)
}

func (s *preparedServer) Range(context.Context, *etcdpb.RangeRequest) (*etcdpb.RangeResponse, error) {
	return &etcdpb.RangeResponse{Header: &etcdpb.ResponseHeader{}}, nil
}

// Put sends the event to all watchers itself, because waking up a goroutine for each stream would take longer. A client
// that does not read therefore blocks all others.
func (s *preparedServer) Put(_ context.Context, r *etcdpb.PutRequest) (*etcdpb.PutResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revision++
	header := &etcdpb.ResponseHeader{ClusterId: 1, MemberId: 1, Revision: s.revision, RaftTerm: 2}
	if len(s.watchers) == 0 {
		return &etcdpb.PutResponse{Header: header}, nil
	}
	event := &mvccpb.Event{Kv: &mvccpb.KeyValue{
		Key: r.Key, Value: r.Value, CreateRevision: s.revision, ModRevision: s.revision, Version: 1,
	}}
	encoded, err := encoding.GetCodecV2(protocodec.Name).Marshal(&etcdpb.WatchResponse{Header: header, Events: []*mvccpb.Event{event}})
	if err != nil {
		return nil, err
	}
	shared := mem.SliceBuffer(encoded.Materialize())
	key := string(r.Key)
	for watched, watchers := range s.watchers {
		if key != watched.key && (key < watched.key || key >= watched.end) {
			continue
		}
		for _, w := range watchers {
			// If the client has disconnected, Send fails, and Watch removes the watcher.
			_ = w.stream.SendMsg(mem.BufferSlice{preparedID(w.id), shared})
		}
	}
	return &etcdpb.PutResponse{Header: header}, nil
}

// preparedID encodes the field watch_id. Protobuf allows the fields of a message in any order, so the ID can be sent in
// front of the encoded event that all watchers share.
func preparedID(id int64) mem.SliceBuffer {
	const tag = 2 << 3
	if id < 0x80 {
		return mem.SliceBuffer{tag, byte(id)}
	}
	return mem.SliceBuffer{tag, byte(id) | 0x80, byte(id >> 7)}
}

func (s *preparedServer) Watch(stream etcdpb.Watch_WatchServer) error {
	defer s.forget(stream)
	for id := int64(0); ; id++ {
		request, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		create := request.GetCreateRequest()
		watched := keyRange{string(create.GetKey()), string(create.GetRangeEnd())}
		s.mu.Lock()
		err = stream.Send(&etcdpb.WatchResponse{WatchId: id, Created: true})
		s.watchers[watched] = append(s.watchers[watched], preparedWatcher{stream, id})
		s.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

func (s *preparedServer) forget(stream etcdpb.Watch_WatchServer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for watched, watchers := range s.watchers {
		s.watchers[watched] = slices.DeleteFunc(watchers, func(w preparedWatcher) bool { return w.stream == stream })
	}
}
