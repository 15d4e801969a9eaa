package otlp

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"
	"google.golang.org/grpc/stats"

	"github.com/upkeep-kv/upkeep/server/tracing"
)

// million is the unit of tracing.Config.PerMillion.
const million = 1_000_000

// shutdownTimeout is how long Close waits for the last spans to be sent.
const shutdownTimeout = 3 * time.Second

// tracer implements tracing.Tracer.
type tracer struct {
	provider *sdktrace.TracerProvider
}

// Open returns a running tracer. It does not wait until the collector is reachable.
func Open(c tracing.Config) (tracing.Tracer, error) {
	exporter, err := otlptracegrpc.New(context.Background(), otlptracegrpc.WithEndpoint(c.Address), otlptracegrpc.WithInsecure())
	if err != nil {
		return nil, fmt.Errorf("--distributed-tracing-address %q: %w", c.Address, err)
	}
	// The names of these attributes are OpenTelemetry's conventions for resources.
	who := []attribute.KeyValue{attribute.String("service.name", c.Service), attribute.String("service.version", c.Version)}
	if c.InstanceID != "" {
		who = append(who, attribute.String("service.instance.id", c.InstanceID))
	}
	return &tracer{provider: sdktrace.NewTracerProvider(
		sdktrace.WithBatcher(&logged{SpanExporter: exporter, logger: c.Logger}),
		sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.TraceIDRatioBased(float64(c.PerMillion)/million))),
		sdktrace.WithResource(resource.NewSchemaless(who...)),
	)}, nil
}

// StatsHandler returns a handler that creates the spans.
func (t *tracer) StatsHandler() stats.Handler {
	return otelgrpc.NewServerHandler(
		otelgrpc.WithTracerProvider(t.provider),
		otelgrpc.WithPropagators(propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})),
		otelgrpc.WithMeterProvider(noop.NewMeterProvider()),
	)
}

// Close sends the remaining spans, for at most shutdownTimeout, and stops the tracer.
func (t *tracer) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	_ = t.provider.Shutdown(ctx) // errors of the exporter are already logged
}

// logged is an exporter that writes its errors to the member's log. OpenTelemetry would pass them to a handler that is shared by the whole
// process.
type logged struct {
	sdktrace.SpanExporter
	logger *zap.Logger
}

func (l *logged) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	if err := l.SpanExporter.ExportSpans(ctx, spans); err != nil {
		l.logger.Warn("cannot send traces to the collector", zap.Int("lost-spans", len(spans)), zap.Error(err))
	}
	return nil
}
