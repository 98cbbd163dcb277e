//go:build linux || windows

// This file runs the harness's commands, using the library as a program would.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	kunci "kunci.example/kunci-client"
)

// OwnError is the error of a body. Its type may reach a node, and its message must not.
type OwnError struct{}

func (OwnError) Error() string { return "private" }

var errOwn error = OwnError{}

// A leapingClock moves ahead as in a suspend: it wakes nobody.
type leapingClock struct {
	kunci.Clock
	ahead atomic.Int64
}

func (c *leapingClock) Now() time.Duration { return c.Clock.Now() + time.Duration(c.ahead.Load()) }

// A slot has what the driver keeps under one key.
type slot struct {
	lock      atomic.Pointer[kunci.Lock]
	leads     atomic.Bool
	concludes atomic.Bool            // ends the body of an election
	cancel    context.CancelFunc     // of the work in the background
	wait      func() (string, error) // for its result
}

func (s *slot) keep(lock *kunci.Lock, err error) (string, error) {
	if err == nil {
		s.lock.Store(lock)
	}
	if kunci.IsNotFree(err) {
		return "refused", nil
	}
	return "held", err
}

func (s *slot) begin(work func(context.Context) (string, error)) (string, error) {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel, s.wait = cancel, sync.OnceValues(func() (string, error) { return work(ctx) })
	go s.wait()
	return "begun", nil
}

type driver struct {
	client *kunci.Client
	clock  *leapingClock
	slots  map[string]*slot
	watch  *kunci.Watch
	calls  hookCalls
}

func newDriver() *driver {
	return &driver{clock: &leapingClock{Clock: kunci.SystemClock()}, slots: map[string]*slot{}}
}

func (p *driver) slot(key string) *slot {
	if p.slots[key] == nil {
		p.slots[key] = new(slot)
	}
	return p.slots[key]
}

func (p *driver) play(c command) (word string, err error) {
	ctx, key := context.Background(), c.text("key")
	switch s := p.slot(key); c.verb {
	case "connect":
		p.client, err = kunci.ConnectWith(ctx, kunci.Config{
			Endpoints: c.list("endpoints"), Owner: c.text("owner"), Clock: p.clock,
			CAFile: c.text("ca"), CertFile: c.text("cert"), KeyFile: c.text("cert_key"),
			AccessTokenFile: c.text("token_file"), BestEffort: c.text("best_effort") == "true",
		}, append(c.clientOptions(), kunci.Observe(p.calls.hooks()))...)
		return "connected", err
	case "acquire":
		return s.keep(c.acquire(ctx, p.client))
	case "try":
		if c.text("pool") != "" {
			return s.keep(p.client.TryAcquireAny(ctx, c.list("pool"), c.number("any"), c.options()...))
		}
		return s.keep(p.client.TryAcquire(ctx, key, c.options()...))
	case "all":
		keys := c.list("keys")
		return p.slot(keys[0]).keep(p.client.AcquireAll(ctx, keys, c.options()...))
	case "adopt":
		return s.keep(p.client.Adopt(ctx, kunci.Transferred{
			Resources: []string{key}, LeaseID: kunci.Secret(c.text("lease")),
			GrantToken: c.token("grant_token"), Token: c.token("token"), TTL: c.time("ttl"),
		}))
	case "begin":
		ctx, cancel := context.WithCancel(ctx)
		acquire := sync.OnceValues(func() (*kunci.Lock, error) { return c.acquire(ctx, p.client) })
		go acquire()
		s.cancel, s.wait = cancel, func() (string, error) { return s.keep(acquire()) }
		return "begun", nil
	case "works":
		return s.begin(func(ctx context.Context) (string, error) { return p.work(ctx, c) })
	case "campaigns":
		return s.begin(func(ctx context.Context) (string, error) { return p.campaign(ctx, c, s) })
	case "leader":
		leader, err := p.client.Election(key).Leader(ctx)
		if leader == nil {
			return "nobody", err
		}
		return leader.Owner, nil
	case "metadata":
		found, err := p.client.Inspect(ctx, key)
		return cmp.Or(encode(found.Metadata), "none"), err
	case "list":
		found, _, err := p.client.List(ctx, c.text("prefix"))
		return cmp.Or(encodeNames(found), "none"), err
	case "listing":
		found, cursor, err := p.client.ListWithCursor(ctx, c.text("prefix"))
		return fmt.Sprintf("%d cursor=%s", len(found), encode(cursor)), err
	case "watch":
		p.watch, err = p.beginWatch(ctx, c)
		return "watching", err
	case "event":
		event, err := p.watch.Next()
		return fmt.Sprintf("%s key=%s cursor=%s", event.Kind, encode(event.Resource), encode(event.Cursor)), err
	case "hooks":
		return p.calls.String(), nil
	case "crowd":
		return p.crowd(ctx, c)
	case "leaps":
		p.clock.ahead.Add(int64(c.time("time")))
		return "leapt", nil
	case "forgets":
		delete(p.slots, key)
		runtime.GC()
		return "forgotten", nil
	case "blocks":
		time.Sleep(c.time("time"))
		return "unblocked", nil
	case "closes":
		return "closed", p.client.Close()
	case "soak":
		return "done", soak(c)
	default:
		return s.play(c)
	}
}

func (s *slot) play(c command) (string, error) {
	switch lock := s.lock.Load(); c.verb {
	case "ends":
		return s.wait()
	case "abandon":
		s.cancel()
		if word, err := s.wait(); word == "held" && err == nil {
			s.lock.Load().Release()
		}
		return "abandoned", nil
	case "resigns":
		s.cancel()
		_, err := s.wait()
		return "resigned", choose(errors.Is(err, context.Canceled), nil, err)
	case "role":
		return choose(s.leads.Load(), "leader", "candidate"), nil
	case "check":
		return choose(lock.Check() == nil, "passed", "failed"), nil
	case "concludes":
		s.concludes.Store(true)
		return "concluding", nil
	case "release":
		if c.time("close") > 0 {
			return "released", lock.ReleaseAndStayClosed(c.time("close"))
		}
		return "released", lock.Release()
	case "transfer":
		next, err := lock.Transfer(kunci.NextHolder{Owner: c.text("to"), TTL: c.time("ttl")})
		return fmt.Sprintf("transferred lease=%s grant_token=%d token=%d ttl=%d",
			string(next.LeaseID), next.GrantToken, next.Token, next.TTL.Milliseconds()), err
	case "drop":
		defer lock.Release()
		return "dropped", nil
	case "state":
		return string(lock.State()), nil
	case "resources":
		return strings.Join(lock.Resources(), ","), nil
	case "token":
		return fmt.Sprint(lock.Token()), nil
	case "grant_token":
		return fmt.Sprint(lock.GrantToken()), nil
	case "queue":
		return fmt.Sprint(lock.QueueLength()), nil
	case "final":
		return choose(lock.IsFinal(), "final", "renewable"), nil
	case "loses":
		sleep(lock.Context(), c.time("time"))
		var loss *kunci.Error
		if errors.As(context.Cause(lock.Context()), &loss) {
			return string(loss.Reason), nil
		}
		return "held", nil
	default:
		return "", fmt.Errorf("there is no command %q", c.verb)
	}
}

func (p *driver) beginWatch(ctx context.Context, c command) (*kunci.Watch, error) {
	switch prefix := c.text("prefix"); {
	case c.has("cursor"):
		return p.client.WatchAfterCursor(ctx, prefix, c.text("cursor"))
	case c.has("after"):
		return p.client.WatchAfter(ctx, prefix, c.token("after"))
	default:
		return p.client.Watch(ctx, prefix)
	}
}

func (p *driver) work(ctx context.Context, c command) (word string, err error) {
	entered, ran, scheduled := false, false, ""
	body := func(ctx context.Context, lock *kunci.Lock) error {
		entered = true
		if at := lock.ScheduledAt(); !at.IsZero() {
			scheduled = " scheduled_at=" + at.Format(time.RFC3339)
		}
		stopped := sleep(ctx, c.time("time"))
		p.clock.ahead.Add(int64(c.time("leaps")))
		return cmp.Or(stopped, choose(c.text("fails") == "true", errOwn, nil))
	}
	if c.has("cron") {
		ran, err = p.client.RunOnce(ctx, c.text("key"), kunci.Cron(c.text("cron")), body, c.options()...)
	} else if c.has("every") {
		ran, err = p.client.RunOnce(ctx, c.text("key"), kunci.Every(c.time("every")), body, c.options()...)
	} else if c.has("once") {
		ran, err = p.client.RunOnce(ctx, c.text("key"), c.time("once"), body, c.options()...)
	} else {
		err = p.client.Do(ctx, c.text("key"), body, c.options()...)
		ran = entered
	}
	switch {
	case ran != entered:
		return "", fmt.Errorf("RunOnce returned %v, which is wrong", ran)
	case !entered && err == nil:
		return "skipped", nil
	case !entered:
		return "not_entered kind=" + answer("", err), nil
	case err == errOwn:
		return "own_error" + scheduled, nil
	case errors.Is(err, kunci.ErrUnrecorded):
		return "unrecorded", nil
	case errors.Is(err, kunci.ErrLost):
		return "stopped", nil
	default:
		return "finished" + scheduled, err
	}
}

func (p *driver) campaign(ctx context.Context, c command, s *slot) (string, error) {
	election := p.client.Election(c.text("key"), c.options()...)
	err := election.Run(ctx, func(ctx context.Context, lock *kunci.Lock) error {
		err := s.lead(ctx, lock, c.text("checks") == "true")
		return choose(c.text("fails") == "true", errOwn, err)
	})
	if err == errOwn {
		return "own_error", nil
	}
	return "finished", err
}

func (s *slot) lead(ctx context.Context, lock *kunci.Lock, checks bool) error {
	s.lock.Store(lock)
	s.leads.Store(true)
	defer s.leads.Store(false)
	for !s.concludes.Swap(false) && sleep(ctx, workStep) == nil {
		if !checks {
			continue
		}
		if err := lock.Check(); err != nil {
			return fmt.Errorf("lead: %w", err)
		}
	}
	return ctx.Err()
}

func (p *driver) crowd(ctx context.Context, c command) (string, error) {
	noted := make(chan uint64, 2*c.number("count"))
	err := together(c.number("count"), func(int) error {
		return p.client.Do(ctx, c.text("key"), func(_ context.Context, lock *kunci.Lock) error {
			noted <- lock.Token()
			time.Sleep(2 * time.Millisecond)
			noted <- lock.Token()
			return nil
		})
	})
	close(noted)
	var notes []string
	for token := range noted {
		notes = append(notes, fmt.Sprint(token))
	}
	return strings.Join(notes, ","), err
}

// together runs f on count goroutines, waits for all, and returns the first error.
func together(count int, f func(int) error) (first error) {
	errs := make(chan error)
	for i := range count {
		go func() { errs <- f(i) }()
	}
	for range count {
		first = cmp.Or(first, <-errs)
	}
	return first
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func choose[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

func (c command) acquire(ctx context.Context, client *kunci.Client) (*kunci.Lock, error) {
	if c.text("pool") != "" {
		return client.AcquireAny(ctx, c.list("pool"), c.number("any"), c.options()...)
	}
	return client.Acquire(ctx, c.text("key"), c.options()...)
}
