// This file limits how many acquires of one client wait at the cluster.

package kunci

import (
	"context"
	"time"
)

// waitingMax is the most acquires of a client that wait at the cluster. A node stops reading a
// connection with 4,096 open requests, and the rest is for renewals, releases and cancels.
const waitingMax = 3072

// roomToWait returns when fewer than waitingMax others wait, and shortens the plan's wait by the time
// that this took. Unless it fails, the caller calls leaveRoom when the request has ended at the cluster.
func (c *cell) roomToWait(ctx context.Context, p *plan) *Error {
	if p.Try {
		return nil
	}
	select {
	case c.waiting <- struct{}{}:
		return nil
	default:
	}
	var over <-chan time.Time
	if p.Wait > 0 {
		timer := time.NewTimer(p.Wait)
		defer timer.Stop()
		over = timer.C
	}
	began := c.clock.Now()
	select {
	case <-ctx.Done():
		return interrupted(ctx, NotApplied)
	case <-over:
		return timedOut()
	case c.waiting <- struct{}{}:
	}
	if !p.spend(c.clock.Now() - began) {
		<-c.waiting
		return timedOut()
	}
	return nil
}

// leaveRoom frees the place of a request. A try has taken none.
func (c *cell) leaveRoom(try bool) {
	if !try {
		<-c.waiting
	}
}
