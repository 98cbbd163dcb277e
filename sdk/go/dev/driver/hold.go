//go:build linux

// The command hold: a program that works under one lock, and reports what it sees.

package main

import (
	"context"

	kunci "kunci.example/kunci-client"
)

// hold ignores the field crash, because a program can't end the goroutines that renew its locks.
func hold(c command) {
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
	ran, err := h.client.RunOnce(ctx, h.text("key"), h.time("at_least"), body, append(opts, kunci.FailIfBusy())...)
	h.skipped = !ran
	return err
}
