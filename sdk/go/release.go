// This file releases locks, and cancels requests that may have been granted.

package kunci

import (
	"cmp"
	"context"
	"time"

	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/wire"
)

// repeatEvery is the pause between the tries of a release or a cancel that has failed for 5 s.
const repeatEvery = time.Second

// Release ends the lock's context and its renewals, and waits until a node has confirmed the release,
// for 5 s at most. It takes no context, because it is needed most when the caller's has ended. Further
// calls return the result of the first, so it can be deferred and also be called for its error.
//
// It returns [ErrLost] at once if the lock was lost before. After [ErrUnreachable] or
// [ErrUnavailable], the lease expires by itself. A lease in a session doesn't expire, so the client
// repeats its release in the background.
func (l *Lock) Release() error { return l.ReleaseAndStayClosed(0) }

// ReleaseAndStayClosed is like [Lock.Release], but the lease still blocks conflicting requests until d after it was
// granted. Until then, [Client.TryAcquire] returns [ErrLockDelay], and [Client.RunOnce] finds its job done. If that time
// has already passed, the resource is free at once.
//
// If d exceeds the cluster's policy (closeMsMax), or lies between zero and 1 ms, the lock is released without the delay
// and the error is [ErrInvalid].
func (l *Lock) ReleaseAndStayClosed(d time.Duration) error {
	if err := checkUnit("time to stay closed", d); err != nil {
		return cmp.Or[error](l.releaseClosing(0), invalid(err))
	}
	return l.releaseClosing(d)
}

func (l *Lock) releaseClosing(d time.Duration) error {
	release := l.request(wire.Release)
	release.Close = d
	return l.releaseWith(release, func() *Error { return l.cell.release(release, l.session) }).orNil()
}

// releaseAsDone tells the cluster that a job's run has succeeded, and repeats that until the lease's deadline. A lock
// that is lost already gets a plain release.
func (l *Lock) releaseAsDone() *Error {
	c, release := l.cell, l.request(wire.Release)
	deadline := c.clock.Now() + l.Remaining()
	return l.releaseWith(release, func() *Error {
		release.Done = true
		reply, err := c.insistUntil(release, deadline)
		return c.settleRelease(release, l.session, reply, err)
	})
}

// releaseAsFailed tells the cluster why a job's run has failed. The cell logs an error of this release.
func (l *Lock) releaseAsFailed(cause string) {
	release := l.request(wire.Release)
	release.Cause = cause
	l.releaseWith(release, func() *Error { return l.cell.release(release, l.session) })
}

// releaseWith calls giveUp for the first release of the lock, and returns the result of that release.
func (l *Lock) releaseWith(release *wire.Request, tell func() *Error) *Error {
	l.releaseOnce.Do(func() {
		l.releaseErr = l.giveUp(ReasonReleased, release, tell)
		l.toldSuccess = l.releaseErr == nil && (release.Done || release.Close > 0)
	})
	l.reportEnd()
	return l.releaseErr
}

// giveUp ends the lock here, and then calls tell to end its lease at the cluster. For a lock that was
// lost before, it returns the loss instead, and sends the release if the lease may be left.
func (l *Lock) giveUp(reason Reason, release *wire.Request, tell func() *Error) *Error {
	c := l.cell
	// The task begins first, or a closed client would stop with its last lock. It can fail only for a
	// lock that is lost.
	if c.life.begin() {
		defer c.life.end()
	}
	loss := c.keeper.giveUp(l, reason)
	if loss == nil {
		defer c.keeper.released(l.session)
		return tell()
	}
	if loss.Certainty == Unknown || loss.Reason == ReasonForced || loss.Reason == ReasonUnknown {
		c.releaseInBackground(*release, l.session)
	}
	return loss
}

// releaseInBackground is for a lease that would keep others waiting: the cluster may still count it as
// current, or it was forced, and the cluster waits for its holder to let go.
func (c *cell) releaseInBackground(request wire.Request, s *session) {
	c.life.background(func() { c.release(&request, s) })
}

// release ends a lease. s is its session, or nil.
func (c *cell) release(request *wire.Request, s *session) *Error {
	reply, err := c.insist(context.Background(), request)
	return c.settleRelease(request, s, reply, err)
}

// settleRelease returns the error of a release, and sees to it that a lease which is left will end.
func (c *cell) settleRelease(request *wire.Request, s *session, reply links.Reply, err *Error) *Error {
	switch {
	case err != nil:
	case reply.Result == wire.Released:
		return nil
	case reply.Ending() != "":
		return lost(request.Key, Reason(reply.Ending()), NotApplied)
	default:
		err = refused(reply.Answer)
	}
	if err.Kind == ErrInvalid && request.Cause != "" {
		// A cause is only a note, which an older node doesn't know.
		request.Cause = ""
		return c.release(request, s)
	}
	if err.Kind == ErrInvalid && request.Close > 0 {
		request.Close = 0
		c.release(request, s)
	} else if c.repeat(*request, s) {
		c.warn("a lock wasn't released yet; the client keeps trying", request.Key, err)
	} else {
		c.warn("a lock wasn't released; its lease will expire", request.Key, err)
	}
	return err
}

// takeBack cancels a request. With releaseGrant it releases a grant that came first. s is the request's session, or nil.
func (c *cell) takeBack(cancel *wire.Request, s *session, releaseGrant bool) {
	reply, err := c.insist(context.Background(), cancel)
	switch {
	case err != nil && c.repeat(*cancel, s):
		c.warn("a request wasn't cancelled yet; the client keeps trying", cancel.Key, err)
	case err != nil:
		c.warn("a request wasn't cancelled; if it was granted, its lease will expire", cancel.Key, err)
	case releaseGrant && reply.IsUsableGrant():
		c.release(releaseOf(reply.Answer, s), s)
	case !leavesNothing(reply.Answer):
		c.repeat(*cancel, s)
	}
}

// repeat sends a release or a cancel in the background until nothing of it is left at the cluster, because a lease
// doesn't expire while its session is kept. It reports false, and sends nothing, if s is nil or over.
func (c *cell) repeat(request wire.Request, s *session) bool {
	return s != nil && c.keeper.during(s, func() {
		for sleep(s.ctx, repeatEvery); s.ctx.Err() == nil; {
			reply, err := c.insistEvery(s.ctx, &request, repeatEvery, nil)
			switch {
			case err != nil:
			case leavesNothing(reply.Answer):
				return
			case request.Op == wire.Cancel && reply.IsUsableGrant():
				request = *releaseOf(reply.Answer, s)
			case (request.Close > 0 || request.Cause != "") && refused(reply.Answer).Kind == ErrInvalid:
				request.Close, request.Cause = 0, ""
			default:
				sleep(s.ctx, repeatEvery)
			}
		}
	})
}

// leavesNothing reports whether the answer to a release or a cancel says that no lease and no waiter is left. A
// redirect doesn't, because a node that is cut off may send it from an old table.
func leavesNothing(answer *wire.Answer) bool {
	return answer.Result == wire.Released || answer.Result == wire.Cancelled || answer.Ending() != ""
}

func releaseOf(grant *wire.Answer, s *session) *wire.Request {
	key := grant.Key
	if len(grant.Members) > 0 {
		key = grant.Members[0]
	}
	return &wire.Request{Op: wire.Release, Key: key, LeaseID: grant.LeaseID, Session: s.name()}
}
