// This file runs a job on only one of the machines that start it.

package kunci

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"
)

// causeLengthMax keeps a release within a line. The name of a generic type can have any length.
const causeLengthMax = 256

// RunOnce calls job under a lock, as [Client.Do] does, unless the job is done. Any number of machines may call it with
// the same schedule, such as Cron("0 5 * * *"), and the job succeeds once for each scheduled time or period. RunOnce
// reports whether it called job. It refuses [Shared] and [Permits].
//
// A nil error means that the job is done, by this call or by another, unless job has transferred its lock.
// Config.Logger gets each skip at the level Info.
//
// While another machine runs the job, RunOnce stands by. If that run fails or dies, it calls job after the pause of
// [RetryJobAfter], and it returns as soon as a run succeeds. The cluster ends the wait when the period is over; for a
// schedule that is a [time.Duration], after twice that time or an hour, whichever is longer. See also [Wait] and
// [FailIfBusy]. [IsNotFree] recognizes the errors for a job that isn't done and can't run: [ErrTimedOut] at the end of
// that wait, [ErrAttemptsUsed], and [ErrResourceClosed]. It doesn't recognize [ErrOtherSchedule], which means that two
// jobs share a name, or that the schedule is being changed.
//
// A run has succeeded if job returns nil while it holds the lock. RunOnce then tells the cluster, and repeats that
// until a node answers or the lease is over, even if ctx ends. If the success wasn't recorded, the error is
// [ErrUnrecorded]. An error, a panic and the loss of the lock are failures. So is [os.Exit] with any code, because Go
// ends the process without running the library's code. The job's record gets the type of an error, and never its
// message.
//
// After a [Lock.Transfer] the run goes on, and the next holder reports its success with [Lock.ReleaseAndStayClosed].
func (c *Client) RunOnce(
	ctx context.Context, resource string, schedule Schedule, job func(context.Context, *Lock) error, opts ...Option,
) (ran bool, err error) {
	p, failure := c.planStart(resource, schedule, opts)
	if failure != nil {
		return false, failure
	}
	lock, err := c.observe(ctx, resource, func() (*Lock, *Error) { return c.start(ctx, &p) })
	if errors.As(err, &failure) && failure.Kind == ErrDone {
		until := time.Now().Add(failure.After).UTC()
		c.log(slog.LevelInfo, "a job is done, so it was skipped", "resource", resource, "until", until)
		return false, nil
	} else if err != nil {
		return false, err
	}
	_, err = lock.run(ctx, func(ctx context.Context, lock *Lock) error {
		ran = true
		return lock.runJob(ctx, job)
	})
	return ran, err
}

// runJob calls job, and tells the cluster how it has ended.
func (l *Lock) runJob(ctx context.Context, job func(context.Context, *Lock) error) error {
	// Only the first release of a lock is sent, so this one is sent only if job doesn't return.
	defer l.releaseAsFailed("panic")
	if err := job(ctx, l); err != nil {
		l.releaseAsFailed(typeOf(err))
		return err
	}
	return l.recordSuccess().orNil()
}

// typeOf returns the name of an error's type. It looks through the wrappers of [fmt.Errorf], which say nothing.
func typeOf(err error) string {
	name := fmt.Sprintf("%T", err)
	if strings.HasPrefix(name, "*fmt.") && errors.Unwrap(err) != nil {
		return typeOf(errors.Unwrap(err))
	}
	return fmt.Sprintf("%.*s", causeLengthMax, name)
}

// start acquires a job's lock. If the cluster ends the wait, the job is busy.
func (c *Client) start(ctx context.Context, p *plan) (*Lock, *Error) {
	lock, err := c.acquire(ctx, p)
	if err != nil && err.Code == "timed_out" {
		err.jobBusy = true
		err.detail += ", and the job isn't done; check whether its run hangs"
	}
	return lock, err
}

// recordSuccess releases the lock of a job that has returned nil. The job may have released or transferred it already.
func (l *Lock) recordSuccess() *Error {
	err := l.releaseAsDone()
	switch end := l.look(); {
	case !end.givenUp:
		// The job may have returned early because of the loss, so it isn't done, even if the cluster still has its lease.
		return end.loss
	case l.toldSuccess || end.loss.Reason == ReasonTransferred:
		return nil
	case err == nil:
		return unrecorded(l.resource, invalid(errors.New("the job has released its own lock; leave that to RunOnce")))
	default:
		return unrecorded(l.resource, err)
	}
}

// RunOnce calls [Client.RunOnce] on a client that the environment configures; see [Config]. The first call that can
// connect creates that client, and it lasts as long as the process.
func RunOnce(
	ctx context.Context, resource string, schedule Schedule, job func(context.Context, *Lock) error, opts ...Option,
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
	return sharedClient.Load().RunOnce(ctx, resource, schedule, job, opts...)
}

var sharedClient atomic.Pointer[Client]
