// This file runs a job on only one of the machines that start it.

package kunci

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

// FailIfBusy makes [Client.RunOnce] skip only a job that is done. If the resource isn't free for another reason, such as
// a holder that may have died, RunOnce returns an error that [IsNotFree] recognizes. Other calls ignore this option.
func FailIfBusy() Option { return func(o *options) { o.failIfBusy = true } }

// RunOnce is like [Client.Do], but skips the job if the resource isn't free, as
// `kunci exec --try --skip-ok --at-least` does. It reports whether it called job. A skip isn't an error, but a cluster
// that can't be reached is. It refuses [Shared] and [Permits]. See also [FailIfBusy].
//
// After job returns nil, the resource stays closed until atLeast after the grant, so that a machine that starts late
// skips too. Choose more than the machines' start times differ, and at most half the job's period, because this time
// stands still while the cluster has no leader. That is for schedules that follow the clock. If each process has its own
// [time.Ticker], choose the whole period, and tick several times in each period.
//
// After an error or a panic the resource is free at once. Config.Logger gets each skip at the level Info, with the time
// until which a closed resource stays closed.
//
// If atLeast exceeds closeMsMax of the cluster's policy, the error is [ErrInvalid], and job isn't called. If no node
// answers the release, Config.Logger gets a warning, and the lease expires.
func (c *Client) RunOnce(
	ctx context.Context, resource string, atLeast time.Duration, job func(context.Context, *Lock) error, opts ...Option,
) (ran bool, err error) {
	if err := checkTime("time to stay closed", atLeast); err != nil {
		return false, invalid(err)
	}
	p, failure := c.plan(resource, trying(opts))
	if failure != nil {
		return false, failure
	}
	if p.Kind != nil {
		return false, invalid(errors.New("a job that runs once needs an exclusive lock: leave out Shared and Permits"))
	}
	lock, err := c.observe(ctx, resource, func() (*Lock, *Error) {
		if err := c.checkAtLeast(ctx, resource, atLeast); err != nil {
			return nil, err
		}
		return c.acquire(ctx, &p)
	})
	if errors.As(err, &failure) && failure.jobDone || IsNotFree(err) && !p.failIfBusy {
		c.logSkip(resource, failure)
		return false, nil
	} else if err != nil {
		return false, err
	}
	_, err = lock.run(ctx, func(ctx context.Context, lock *Lock) error {
		ran = true
		if err := job(ctx, lock); err != nil || lock.look().givenUp {
			return err
		}
		// A job whose lock was lost isn't done, even if the cluster still has its lease.
		if err := lock.releaseClosing(atLeast, 0); errors.Is(err, ErrInvalid) || errors.Is(err, ErrLost) {
			return err
		}
		return nil
	})
	return ran, err
}

func (c *Client) logSkip(resource string, refusal *Error) {
	attributes := []any{"resource", resource, "reason", refusal}
	if refusal.Retry == RetryAfter {
		attributes = append(attributes, "until", time.Now().Add(refusal.After).UTC())
	}
	c.log(slog.LevelInfo, "a job was skipped", attributes...)
}

// checkAtLeast refuses a time beyond the policy, with which every machine would run the job. It releases a lease that
// doesn't exist, because a node checks the policy first.
func (c *Client) checkAtLeast(ctx context.Context, resource string, atLeast time.Duration) *Error {
	if atLeast == 0 {
		return nil
	}
	ctx, done, err := c.life.call(ctx)
	if err != nil {
		return err
	}
	defer done()
	_, reply, err := c.ask(ctx, &wire.Request{Op: wire.Release, Key: resource, LeaseID: wire.NoLease, Close: atLeast})
	if err == nil {
		if leavesNothing(reply.Answer) {
			return nil
		}
		err = refused(reply.Answer)
	}
	if err.Code == "out_of_policy" {
		err.detail = fmt.Sprintf("atLeast is %v: %s; use less, or raise closeMsMax with `kunci policy`", atLeast, err.detail)
	}
	err.Certainty = NotApplied
	return err
}

// RunOnce calls [Client.RunOnce] on a client that the environment configures; see [Config]. The first call that can
// connect creates that client, and it lasts as long as the process.
func RunOnce(
	ctx context.Context, resource string, atLeast time.Duration, job func(context.Context, *Lock) error, opts ...Option,
) (ran bool, err error) {
	if sharedClient.Load() == nil {
		client, err := Connect(ctx, Config{})
		if err != nil {
			return false, err
		}
		if !sharedClient.CompareAndSwap(nil, client) {
			client.Close()
		}
	}
	return sharedClient.Load().RunOnce(ctx, resource, atLeast, job, opts...)
}

var sharedClient atomic.Pointer[Client]
