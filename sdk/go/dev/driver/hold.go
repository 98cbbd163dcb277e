//go:build linux || windows

// The command hold: a program that works under one lock, and reports what it sees.

package main

import (
	"context"
	"os"
	"runtime/debug"
	"time"

	kunci "kunci.example/kunci-client"
)

// hold knows only the fault heap, because a program can end neither its runtime nor the goroutines that renew its locks.
func hold(c command) {
	if c.text("fault") == "heap" {
		go fillHeap(c.text("crash"))
	}
	h := holder{command: c}
	err := h.attempt()
	for !h.worked && retries(err) {
		err = h.attempt()
	}
	if err != nil {
		report("ended", "error", answer("", err))
	} else {
		report("ended", choose(h.skipped, "done", "ok"))
	}
}

var ballast []byte

// fillHeap waits for the file, and then keeps the heap above its limit. Go's limit is soft: no allocation fails, but the
// collector runs again and again.
func fillHeap(file string) {
	for _, err := os.Stat(file); err != nil; _, err = os.Stat(file) {
		time.Sleep(workStep)
	}
	ballast = make([]byte, 16<<20)
	debug.SetMemoryLimit(int64(len(ballast)))
	report("answered")
}

type holder struct {
	command
	client          *kunci.Client
	worked, skipped bool
}

func (h *holder) attempt() (err error) {
	report("asking")
	ctx := context.Background()
	if h.client == nil {
		config := kunci.Config{Endpoints: h.list("endpoints"), Owner: h.text("owner"), AccessTokenFile: h.text("token_file")}
		if h.client, err = kunci.ConnectWith(ctx, config, kunci.Sessions(h.text("way") == "session")); err != nil {
			return err
		}
	}
	flush := func() {}
	defer func() { flush() }()
	body := func(ctx context.Context, lock *kunci.Lock) error {
		h.worked, flush = true, reportLoss(lock)
		return work(ctx, h.command, lock)
	}
	opts := append(h.options(), kunci.LockDelay(h.time("delay")))
	if h.text("way") != "once" {
		return h.client.Do(ctx, h.text("key"), body, opts...)
	}
	// The table judges when the lock passes on, which a pause or a bound on the attempts would delay.
	opts = append(opts, kunci.FailIfBusy(), kunci.Attempts(1000), kunci.RetryJobAfter(0))
	ran, err := h.client.RunOnce(ctx, h.text("key"), h.time("at_least"), body, opts...)
	h.skipped = !ran
	return err
}
