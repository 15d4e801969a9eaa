package rpc

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/tap"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// This file is for programs that were written for earlier releases.

// NewServer is like NewNativeServer, but returns a server of grpc-go. To limit the memory for large requests, and to disconnect slow
// clients, serve a listener of package grpcconn.
//
// Deprecated: Start a member with package server. Its own gRPC server needs less processor time.
func NewServer(deps Deps, opts Options) (*grpc.Server, error) {
	s := newService(deps, opts)
	guard := newInterceptors(&s)
	options := append([]grpc.ServerOption{
		grpc.ForceServerCodecV2(ownLists{s.codec}),
		grpc.MaxRecvMsgSize(MaxMessageBytes(s.opts.MaxRequestBytes)),
		grpc.MaxConcurrentStreams(s.opts.MaxConcurrentStreams),
		// With this window, a client needs permission to send more than 64 KiB of a request. Package grpcconn delays the permission.
		grpc.StaticStreamWindowSize(64<<10 - 1), grpc.StaticConnWindowSize(4 << 20),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: s.opts.KeepAliveMinTime}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: s.opts.KeepAliveInterval, Timeout: s.opts.KeepAliveTimeout}),
		grpc.InTapHandle(func(ctx context.Context, info *tap.Info) (context.Context, error) {
			return s.noteArrival(ctx, info.FullMethodName), nil
		}),
		grpc.UnaryInterceptor(guard.unary),
		grpc.StreamInterceptor(guard.stream),
	}, opts.ServerOptions...)
	if opts.Unary != nil {
		options = append(options, grpc.ChainUnaryInterceptor(opts.Unary))
	}
	if opts.Stream != nil {
		options = append(options, grpc.ChainStreamInterceptor(opts.Stream))
	}
	server := grpc.NewServer(options...)
	s.register(server)
	return server, nil
}

// ownLists is the codec for the server of grpc-go, which keeps the list of buffers of a message. A watch stream reuses its list.
type ownLists struct{ codec }

func (c ownLists) Marshal(v any) (mem.BufferSlice, error) {
	list, err := c.codec.Marshal(v)
	return slices.Clone(list), err
}

// unlimited replaces a missing Deps.LimitedKV. It reads each response as a whole, whatever its size.
type unlimited struct{ KV }

func (u unlimited) RangeWithin(ctx context.Context, r *pb.RangeRequest, _ int64) (*pb.RangeResponse, error) {
	return u.Range(ctx, r)
}

func (u unlimited) ReadTxnWithin(ctx context.Context, r *pb.TxnRequest, _ int64) (*pb.TxnResponse, error) {
	return u.ReadTxn(ctx, r)
}

func (unlimited) RangeBytes(context.Context, *pb.RangeRequest) (int64, error) { return 0, nil }

func (u unlimited) EncodedRange(ctx context.Context, r *pb.RangeRequest, _ int64, add func([]byte)) (*pb.RangeResponse, error) {
	resp, err := u.Range(ctx, r)
	if err != nil {
		return nil, err
	}
	for _, kv := range resp.Kvs {
		pair, err := kv.MarshalVT()
		if err != nil {
			return nil, err
		}
		add(pair)
	}
	resp.Kvs = nil
	return resp, nil
}
