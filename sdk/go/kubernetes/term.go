// This file keeps one lease for as long as client-go may believe that it leads.

package kuncik8s

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	kunci "kunci.example/kunci-client"
)

const (
	// confirmWithin is the age of the oldest answer that confirms a lease. It has room for a try at a second node.
	confirmWithin = 2 * time.Second
	// renewalsPerTTL lets a lease outlast an outage of most of its TTL.
	renewalsPerTTL = 5
	// ticksPerLease is how often the elector is looked for in one LeaseDuration.
	ticksPerLease = 10
)

// A term is the time in which a candidate leads under one token.
type term struct {
	client   *kunci.Client
	lease    *kunci.Lock
	watchdog watchdog

	failing        atomic.Bool               // the elector's last Update failed
	ended          atomic.Bool               // a confirmation has found that the cluster has ended the lease
	recoveryEndsAt atomic.Pointer[time.Time] // set while an elector that has failed to confirm may still recover

	mu        sync.Mutex // held during a confirmation, whose time isn't idle
	idleTicks int        // since the elector's last Update
	resigned  bool       // only the callback delays the release
}

func lockDelay(leaseDuration time.Duration) time.Duration { return leaseDuration + confirmWithin }

func beginTerm(ctx context.Context, client *kunci.Client, config Config, leaseDuration time.Duration) (*term, error) {
	lease, err := client.TryAcquire(ctx, config.Resource, kunci.Owner(config.Identity), kunci.Metadata(config.Metadata),
		kunci.TTL(config.TTL), kunci.RenewEvery(config.TTL/renewalsPerTTL), kunci.LockDelay(lockDelay(leaseDuration)))
	if err != nil {
		return nil, err
	}
	t := &term{client: client, lease: lease, watchdog: watchdog{resource: config.Resource, leaseDuration: leaseDuration}}
	// The grant may have been under way for longer than the lock-delay allows for.
	if err := t.confirm(ctx); err != nil {
		lease.Release()
		return nil, err
	}
	go t.releaseWhenIdle(leaseDuration)
	return t, nil
}

// over returns an error if the lease is lost or released.
func (t *term) over() error {
	if err := t.lease.Check(); errors.Is(err, kunci.ErrLost) {
		return fmt.Errorf("%w; to campaign again, restart or make a new Lock", err)
	}
	if t.ended.Load() {
		return fmt.Errorf("kunci: the %v is %w: the cluster has ended it", t.lease, kunci.ErrLost)
	}
	return nil
}

// electorStopped notes that the elector has stopped leading. With Recovery its work goes on while it tries to confirm
// the lease again. That may take half of the time that is left of LeaseDuration, so that the work can stop in the rest.
func (t *term) electorStopped() {
	t.watchdog.electorStopped.Store(true)
	if t.failing.Load() {
		left := t.watchdog.leaseDuration - time.Since(*t.watchdog.confirmedAt.Load())
		endsAt := time.Now().Add(left / 2)
		t.recoveryEndsAt.Store(&endsAt)
	}
}

// isLeader reports whether the elector may go on to confirm the lease. It reports the end of a recovery only once,
// which ends that elector's Run. A later Run may confirm the lease again.
func (t *term) isLeader() bool {
	if endsAt := t.recoveryEndsAt.Load(); endsAt != nil && !time.Now().Before(*endsAt) {
		t.recoveryEndsAt.Store(nil)
		return false
	}
	return t.over() == nil
}

// confirm returns nil only if nobody else can lead within LeaseDuration from now.
func (t *term) confirm(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if endsAt := t.recoveryEndsAt.Load(); endsAt != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, *endsAt)
		defer cancel()
	}
	err := t.askCluster(ctx)
	if err == nil {
		t.recoveryEndsAt.Store(nil)
	}
	t.idleTicks, t.resigned = 0, false
	if !errors.Is(err, context.Canceled) {
		t.failing.Store(err != nil)
	}
	return err
}

// askCluster is needed because a client that is cut off doesn't hear that an operator has ended its lease.
func (t *term) askCluster(ctx context.Context) error {
	sentAt := time.Now()
	ctx, cancel := context.WithTimeout(ctx, confirmWithin)
	defer cancel()
	if err := t.over(); err != nil {
		return err
	}
	status, err := t.client.Status(ctx, t.lease.Resource())
	if err != nil {
		return err
	}
	if status.Token != t.lease.GrantToken() {
		t.ended.Store(true)
	}
	if err := t.over(); err != nil {
		return err
	}
	t.watchdog.confirmedAt.Store(&sentAt)
	return nil
}

// resign releases the lease after a cancellation. client-go also resigns when RenewDeadline has passed, but then it
// stops the leader's work only afterwards. It never waits for OnStartedLeading, and a manager also resigns when its
// shutdown has timed out. Those releases are left to releaseWhenIdle.
func (t *term) resign() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failing.Load() || runnablesAreLeft() {
		return nil
	}
	if t.resigned = true; !t.watchdog.elector.Load().callbackReturnsSoon() {
		return fmt.Errorf("kunci: OnStartedLeading still runs, so the %v stays held until it returns: "+
			"let it return when its context ends", t.lease)
	}
	t.watchdog.disarm()
	return t.lease.Release()
}

// releaseWhenIdle ends the lease of an elector that has stopped, which the client would otherwise go on renewing. It
// counts ticks and not time, so that a pause of the process doesn't look like a stopped elector. While OnStartedLeading
// outlasts its elector, the lease is confirmed here, so that the watchdog ends only work whose lease is in doubt.
func (t *term) releaseWhenIdle(leaseDuration time.Duration) {
	ticker := time.NewTicker(leaseDuration / ticksPerLease)
	defer ticker.Stop()
	for {
		select {
		case <-t.lease.Context().Done():
			return // a release would cut the lock-delay short
		case <-ticker.C:
		}
		t.mu.Lock()
		// Up to three ticks come at once after a slow confirmation: a waiting one, a buffered one, and the next.
		t.idleTicks++
		stopped := t.resigned || t.idleTicks > ticksPerLease+2
		callbackRuns := (stopped || t.watchdog.electorStopped.Load()) && t.watchdog.elector.Load().callbackRuns()
		if stopped && !t.watchdog.armed.Load() && !callbackRuns {
			t.lease.Release()
		}
		t.mu.Unlock()
		if callbackRuns {
			t.askCluster(context.Background())
		}
	}
}
