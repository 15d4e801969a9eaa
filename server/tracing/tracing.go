// Package tracing defines the interface through which the server traces calls. Package otlp implements it.
package tracing

import (
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
)

// Config contains the settings of a Tracer. All fields except InstanceID are required.
type Config struct {
	Address    string // host:port of the collector, reached without TLS
	Service    string
	InstanceID string
	Version    string
	PerMillion int // number of sampled requests in a million; does not apply if the caller has already decided
	Logger     *zap.Logger
}

// Tracer creates spans for calls and sends them. Its methods are safe for concurrent use.
type Tracer interface {
	// StatsHandler returns the handler that creates the spans.
	StatsHandler() stats.Handler
	// Close sends the remaining spans, for at most a few seconds, and stops the tracer.
	Close()
}

// Interceptor is a Tracer that also changes calls, for example to cause faults in tests.
type Interceptor interface {
	Tracer
	Interceptors() (grpc.UnaryServerInterceptor, grpc.StreamServerInterceptor)
}
