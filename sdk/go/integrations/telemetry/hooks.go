// Package telemetry is an example that records the hooks of a kunci client as OpenTelemetry metrics:
//
//	hooks, err := telemetry.Hooks(otel.Meter("kunci"))
//	...
//	client, err := kunci.ConnectWith(ctx, kunci.Config{}, kunci.Observe(hooks))
package telemetry

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	kunci "kunci.example/kunci-client"
)

// Hooks measures waits, holds and losses. It leaves out the resource, since each name would be a time series.
func Hooks(meter metric.Meter) (kunci.Hooks, error) {
	seconds, buckets := metric.WithUnit("s"), metric.WithExplicitBucketBoundaries(0.001, 0.01, 0.1, 1, 10, 100, 1000)
	waits, waitsErr := meter.Float64Histogram("kunci.acquire.duration", seconds, buckets)
	holds, holdsErr := meter.Float64Histogram("kunci.hold.duration", seconds, buckets)
	losses, lossesErr := meter.Int64Counter("kunci.losses")
	return kunci.Hooks{
		Acquire: func(ctx context.Context, _ string, waited time.Duration, err error) {
			waits.Record(ctx, waited.Seconds(), metric.WithAttributes(attribute.Bool("acquired", err == nil)))
		},
		Release: func(ctx context.Context, _ string, held time.Duration) { holds.Record(ctx, held.Seconds()) },
		Loss: func(ctx context.Context, _ string, reason kunci.Reason) {
			losses.Add(ctx, 1, metric.WithAttributes(attribute.String("reason", string(reason))))
		},
	}, errors.Join(waitsErr, holdsErr, lossesErr)
}
