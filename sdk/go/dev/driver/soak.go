//go:build linux || windows

// The soak test: many clients take locks, and report the intervals in which they believed they held them.

package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	kunci "kunci.example/kunci-client"
)

const pauseAfterError = 200 * time.Millisecond

func soak(c command) error {
	ctx, cancel := context.WithTimeout(context.Background(), c.time("time"))
	defer cancel()
	return together(c.number("clients"), func(i int) error {
		config := kunci.Config{Endpoints: c.list("endpoints"), Owner: fmt.Sprintf("%s-%d", c.text("owner"), i)}
		config.CAFile, config.AccessTokenFile = c.text("ca"), c.text("token_file")
		client, err := kunci.ConnectWith(ctx, config, c.clientOptions()...)
		for err != nil && sleep(ctx, pauseAfterError) == nil {
			client, err = kunci.ConnectWith(ctx, config, c.clientOptions()...)
		}
		if err != nil {
			// The time is over.
			return nil
		}
		random := rand.New(rand.NewPCG(uint64(c.number("seed")), uint64(i)))
		for ctx.Err() == nil {
			longest := choose(random.IntN(5) == 0, 6*time.Second, 500*time.Millisecond)
			believe(ctx, client, random.IntN(c.number("keys")), time.Duration(random.Int64N(int64(longest))))
		}
		return client.Close()
	})
}

func believe(ctx context.Context, client *kunci.Client, key int, work time.Duration) {
	lock, err := client.Acquire(ctx, fmt.Sprint("soak/", key), kunci.TTL(2*time.Second), kunci.Wait(5*time.Second))
	if err != nil {
		sleep(ctx, pauseAfterError)
		return
	}
	defer lock.Release()
	ctx, cancel := context.WithTimeout(ctx, work)
	defer cancel()
	var from, until int64
	for now := monotonic(); lock.State() != kunci.Lost; now = monotonic() {
		from, until = cmp.Or(from, now), now
		if sleep(ctx, 50*time.Millisecond) != nil {
			break
		}
	}
	if from != 0 {
		fmt.Println("belief", key, lock.Token(), from, until)
	}
}
