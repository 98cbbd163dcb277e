// Careful-worker starts nothing new while its lock is uncertain, and stops in the middle of a step
// when the lock is lost. It prints each step with its fencing token, and exits with 3 after a loss.
//
//	KUNCI_ENDPOINTS=127.0.0.1:7400 go run ./examples/careful-worker -steps 600
//
// To see a loss, suspend it with Ctrl-Z for longer than its TTL, or stop the cluster.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	kunci "kunci.example/kunci-client"
)

func main() {
	steps := flag.Int("steps", 600, "how many steps the work has")
	ttl := flag.Duration("ttl", 3*time.Second, "how long the lease lasts without a renewal")
	flag.Parse()
	os.Exit(exitCode(run(os.Stdout, *steps, *ttl)))
}

func exitCode(err error) int {
	if err == nil {
		return 0
	}
	fmt.Fprintln(os.Stderr, err)
	if errors.Is(err, kunci.ErrLost) {
		return 3
	}
	return 1
}

func run(ledger io.Writer, steps int, ttl time.Duration) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	client, err := kunci.Connect(ctx, kunci.Config{})
	if err != nil {
		return err
	}
	defer client.Close()

	return client.Do(ctx, "orders/42", func(ctx context.Context, lock *kunci.Lock) error {
		for number := 1; number <= steps; number++ {
			// This waits while renewals are failing. It also reads a clock that goes on while the machine sleeps, so a
			// worker that wakes up after an hour learns of its loss here.
			if err := lock.WaitHeld(ctx); err != nil {
				return err
			}
			if err := step(ctx, ledger, lock.Token(), number); err != nil {
				return err
			}
		}
		return nil
	}, kunci.TTL(ttl))
}

// step writes one line and takes a while. A process can be paused between its look at the lock and
// its write. Only the fencing token closes that gap, if the receiver of the write compares it.
func step(ctx context.Context, ledger io.Writer, token uint64, number int) error {
	if _, err := fmt.Fprintf(ledger, "token %d step %d\n", token, number); err != nil {
		return err
	}
	select {
	case <-time.After(100 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
