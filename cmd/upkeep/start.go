package main

import (
	"context"
	"io"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/grpclog"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/tracing/otlp"
	"github.com/upkeep-kv/upkeep/snapshot/backup/s3"
)

func startServer(ctx context.Context, cfg *config.Config, logger *zap.Logger) (member, error) {
	if cfg.Log.Level != "debug" {
		// Drop gRPC's own log. Most of it is about clients that send invalid requests.
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	}
	// At the log level debug, gRPC keeps the latest calls, and /debug/requests shows them.
	grpc.EnableTracing = cfg.Log.Level == "debug"
	s, err := server.Start(ctx, cfg, server.Options{
		Logger: logger, Clients: server.Clients{OpenBackups: s3.Open, OpenTracer: otlp.Open}, OwnsProcess: true,
	})
	if err != nil {
		return nil, err // not s: a nil *Server in the interface would not compare equal to nil
	}
	return s, nil
}
