// This file runs a job on only one of the machines that start it.

package kunci

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// policyWithin is how long the first job waits for the cluster's policy.
const policyWithin = 2 * time.Second

// RunOnce is like [Client.Do], but skips the job if the resource isn't free, as
// `kunci exec --try --skip-ok --at-least` does. It reports whether it called job. A skip isn't an error, but a cluster
// that can't be reached is.
//
// After job returns nil, the resource stays closed until atLeast after the grant, so that a machine that starts late
// skips too. Choose more than the machines' start times differ, and less than the job's period. After an error or a
// panic the resource is free at once.
//
// If atLeast exceeds the cluster's policy, usually 24 h, the error is [ErrInvalid]: before the job if the policy can be
// read, and otherwise after it. If no node answers the release, Config.Logger gets a warning, and the lease expires.
func (c *Client) RunOnce(
	ctx context.Context, resource string, atLeast time.Duration, job func(context.Context, *Lock) error, opts ...Option,
) (ran bool, err error) {
	if err := checkTime("time to stay closed", atLeast); err != nil {
		return false, invalid(err)
	}
	if err := c.checkAtLeast(ctx, atLeast); err != nil {
		return false, invalid(err)
	}
	lock, err := c.TryAcquire(ctx, resource, opts...)
	if IsNotFree(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	_, err = lock.run(ctx, func(ctx context.Context, lock *Lock) error {
		ran = true
		if err := job(ctx, lock); err != nil || lock.look().givenUp {
			return err
		}
		if err := lock.ReleaseAndStayClosed(atLeast); errors.Is(err, ErrInvalid) || errors.Is(err, ErrLost) {
			return err
		}
		return nil
	})
	return ran, err
}

// checkAtLeast refuses a time beyond the policy, with which every machine would run the job. A policy that can't be
// read is no error: the client may lack the right, or the nodes may serve no HTTP.
func (c *Client) checkAtLeast(ctx context.Context, atLeast time.Duration) error {
	if int64(atLeast) <= c.checkedAtLeast.Load() {
		return nil
	}
	ctx, done, failure := c.life.call(ctx)
	if failure != nil {
		return nil
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, policyWithin)
	defer cancel()
	var answer struct {
		Policy struct{ CloseMsMax *milliseconds }
	}
	failure = c.newReading("/policy", "").fetch(ctx, func(body io.ReadCloser) error { return decodeBody(body, &answer) })
	if limit := answer.Policy.CloseMsMax; failure == nil && limit != nil && atLeast > limit.duration() {
		return fmt.Errorf(
			"atLeast is %v, expected at most %v: use less, or raise closeMsMax with `kunci policy`", atLeast, limit.duration())
	}
	c.checkedAtLeast.Store(int64(atLeast))
	return nil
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
