// Defines the names that the examples of README.md use. extract.awk puts the examples beside this file.

package main

import (
	"context"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

var (
	orders = []string{"tea", "rice"}
	store  emptyStore
)

type emptyStore struct{}

func (emptyStore) Write(ctx context.Context, token uint64, order string) error { return ctx.Err() }

func schedule(ctx context.Context, token uint64) error { return ctx.Err() }

func myWorker(ctx context.Context, _ *kunci.Lock) error {
	<-ctx.Done()
	return ctx.Err()
}

func sendReport(ctx context.Context, date string) error { return ctx.Err() }

// inWorld runs an example with a server of its own, where somebody keeps taking the lock on an order.
func inWorld(t *testing.T, example func(context.Context, *kunci.Client) error) {
	server := kuncitest.Start(t)
	t.Setenv("KUNCI_ENDPOINTS", server.Endpoint)
	client := server.Client()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	go func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			client.Do(ctx, "orders/1", func(context.Context, *kunci.Lock) error { return nil })
		}
	}()
	if err := example(ctx, client); err != nil {
		t.Fatal(err)
	}
}
