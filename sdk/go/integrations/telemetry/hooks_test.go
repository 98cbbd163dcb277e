// Runs the example with OpenTelemetry's SDK.

package telemetry

import (
	"maps"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

func TestTheSDKCollectsWaitsHoldsAndLosses(t *testing.T) {
	reader := metric.NewManualReader()
	hooks, err := Hooks(metric.NewMeterProvider(metric.WithReader(reader)).Meter("kunci"))
	if err != nil {
		t.Fatal(err)
	}
	server := kuncitest.Start(t)
	client := server.Connect(kunci.Config{}, kunci.Observe(hooks))
	lock, err := client.Acquire(t.Context(), "r")
	if err != nil {
		t.Fatal(err)
	}
	client.TryAcquire(t.Context(), "r")
	server.Lose(lock)
	client.Close()

	want := map[string]int{
		"kunci.acquire.duration acquired=true": 1, "kunci.acquire.duration acquired=false": 1,
		"kunci.hold.duration ": 1, "kunci.losses reason=expired": 1,
	}
	if got := counts(t, reader); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func counts(t *testing.T, reader metric.Reader) map[string]int {
	var collected metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &collected); err != nil {
		t.Fatal(err)
	}
	found := map[string]int{}
	for _, m := range collected.ScopeMetrics[0].Metrics {
		switch data := m.Data.(type) {
		case metricdata.Histogram[float64]:
			for _, point := range data.DataPoints {
				found[m.Name+" "+point.Attributes.Encoded(attribute.DefaultEncoder())] = int(point.Count)
			}
		case metricdata.Sum[int64]:
			for _, point := range data.DataPoints {
				found[m.Name+" "+point.Attributes.Encoded(attribute.DefaultEncoder())] = int(point.Value)
			}
		}
	}
	return found
}
