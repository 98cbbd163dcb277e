// This file acquires a lock: it sends and repeats the request, and renews a late grant before returning it.

package kunci

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"time"

	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/renewer"
	"kunci.example/kunci-client/internal/wire"
)

// requestIDBytes is how many random bytes a request id has.
const requestIDBytes = 16

// Acquire waits for the lock on a resource, whose name is 1 to 256 bytes of UTF-8 in NFC. Waiters are
// served in order. Locks aren't reentrant: a holder that asks again waits like anybody else.
//
// The context bounds the wait, not the lock. The caller has to call [Lock.Release].
//
// A request that may be in the queue keeps its place through every outage, until its wait is over. One that has reached
// no queue fails after the [RetryTimeout].
//
// The usual errors are [ErrTimedOut], [ErrCancelled], [ErrUnreachable], [ErrUnavailable] and [ErrInvalid].
// After an error, the client leaves the queue and releases any grant in the background; see [RequestID]
// for the exception.
func (c *Client) Acquire(ctx context.Context, resource string, opts ...Option) (*Lock, error) {
	p, err := c.plan(resource, opts)
	if err != nil {
		return nil, err
	}
	return c.observe(ctx, p.Key, func() (*Lock, *Error) { return c.acquire(ctx, &p) })
}

// TryAcquire is like [Client.Acquire], but never waits in the queue. It returns [ErrHeld] when another client holds the
// resource or waits for it. [IsNotFree] also recognizes the other errors that mean the resource isn't free.
func (c *Client) TryAcquire(ctx context.Context, resource string, opts ...Option) (*Lock, error) {
	return c.Acquire(ctx, resource, trying(opts)...)
}

// acquire sends one request after another, each with its own id, until one ends the whole wait.
func (c *Client) acquire(ctx context.Context, p *plan) (*Lock, *Error) {
	ctx, done, err := c.life.call(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	for first := true; ; first = false {
		askedAt := c.clock.Now()
		lock, err := c.request(ctx, *p)
		// Even a try goes on once in a new session, since it has learned nothing about the resource.
		if err == nil || !(p.goesOnAfter(err, first) || first && err.sessionLost) {
			return lock, err
		}
		if isOutage(err) {
			if p.Wait > 0 && c.clock.Now()-askedAt+waiterTriesEvery >= p.Wait {
				return nil, err
			}
			sleep(ctx, max(waiterTriesEvery-(c.clock.Now()-askedAt), wire.Pause))
		} else if c.clock.Now()-askedAt < wire.Pause {
			sleep(ctx, wire.Pause)
		}
		if ctx.Err() != nil {
			return nil, interrupted(ctx, err.Certainty)
		}
		if !p.spend(c.clock.Now() - askedAt) {
			return nil, timedOut()
		}
	}
}

// goesOnAfter reports whether the acquire should continue under a new request id after this error: the cluster has
// dropped the request, its session or its lease has ended, or a cluster below feature level 9 has ended a wait without
// a limit. Only the first request of a wait fails when it reaches no queue. The end of a standby's wait is final.
func (p *plan) goesOnAfter(err *Error, first bool) bool {
	if p.Try || p.RequestID != "" {
		return false
	}
	if err.Code == "timed_out" {
		return p.Wait == 0 && p.Job == nil
	}
	return err.dropped || err.Kind == ErrLeaseEnded || !first && isOutage(err)
}

// request acquires under one request id, at the cell that owns the resource.
func (c *Client) request(ctx context.Context, p plan) (lock *Lock, err *Error) {
	drawn := p.RequestID == ""
	if drawn {
		if p.RequestID, err = drawRequestID(); err != nil {
			return nil, err
		}
	}
	// A redirect may lead back to a cell. So the cancels come last, or one could release the lock that the caller gets.
	open := openRequests{}
	defer open.takeBack(&p, drawn)
	r, rest, began := c.route(p.Key), p, time.Now()
	for {
		asked, sent := r.cell, rest
		if lock, err = asked.requestHere(ctx, &sent, open); err == nil {
			asked.keeper.leave(sent.session)
			return lock, nil
		}
		p.mayBeQueued = sent.mayBeQueued
		pause, final := r.after(err, &p, time.Since(began))
		if p.outlasts(final, time.Since(began)) {
			pause, final = min(max(final.After, wire.Pause), waiterTriesEvery), nil
		}
		if s := open[asked]; s != nil && final == nil {
			// Another cell may repeat a grant of this session, whose end would then release the caller's lock.
			asked.keeper.forbidEnd(s)
		}
		if final != nil {
			asked.keeper.leave(sent.session)
			if len(open) > 0 && (isOutage(final) || final.Code == "" && final.Kind != ErrLeaseEnded) {
				final.Certainty = Unknown
			}
			return nil, final
		}
		// The request may still wait in its session during the pause.
		sleep(ctx, pause)
		asked.keeper.leave(sent.session)
		// A free resource is granted however short the wait is, so the request is still sent.
		if rest = p; !rest.spend(time.Since(began)) {
			rest.Wait = time.Millisecond
		}
	}
}

// outlasts reports whether a waiter repeats its request after an error that ends any other acquire: a temporary
// refusal, or redirects in a circle.
func (p *plan) outlasts(err *Error, waited time.Duration) bool {
	isTemporary := err != nil && err.Retry == RetryAfter && (err.Kind == ErrRefused || err.Kind == ErrUnavailable)
	return isTemporary && p.mayBeQueued && !p.Try && waited < cmp.Or(p.Wait, wire.WaitMax)
}

// openRequests has the cells that may still have a request, each with its session there or nil. The request keeps its
// room in these cells.
type openRequests map[*cell]*session

func (open openRequests) takeBack(p *plan, drawn bool) {
	for c, s := range open {
		cancel, try := p.cancel(), p.Try
		c.life.background(func() {
			defer c.leaveRoom(try)
			// Under the caller's id, a repeat of the request may hold the grant by now, even in another process.
			c.takeBack(cancel, s, drawn)
		})
	}
}

// requestHere asks one cell, and notes in open whether that cell may still have the request. The caller leaves the
// session that it sets in the plan.
func (c *cell) requestHere(ctx context.Context, p *plan, open openRequests) (lock *Lock, err *Error) {
	if ctx.Err() != nil {
		return nil, interrupted(ctx, NotApplied)
	}
	if _, hasRoom := open[c]; !hasRoom {
		if err := c.roomToWait(ctx, p); err != nil {
			return nil, err
		}
	}
	defer func() {
		if _, keepsRoom := open[c]; !keepsRoom {
			c.leaveRoom(p.Try)
		}
	}()
	if err := c.enterSession(ctx, p); err != nil {
		return nil, c.redirectOr(ctx, p.Key, err)
	}
	tries, waitEndsAt := newRetries(c.retryTimeout), endOfWait(&p.Request, time.Now())
	tries.mayBeQueued = p.mayBeQueued
	reply, err := c.decide(ctx, &p.Request, &tries)
	p.mayBeQueued = tries.mayBeQueued
	if reply.Answer == links.BestEffortRefusal {
		err = bestEffort(tries.certainty)
	} else if err == nil {
		lock, err = c.handOut(ctx, p, reply, waitEndsAt)
	}
	if err != nil && err.Code == "cancelled" {
		// A request that was dropped while the client was away is answered from the record. An operator's cancel of
		// a waiting request isn't.
		err.dropped = tries.mayBeQueued && reply.Repeated
	}
	if err == nil {
		// No cell may get a cancel now. One from which the name has moved would answer it with this very grant.
		for asked := range open {
			if delete(open, asked); asked != c {
				asked.leaveRoom(p.Try)
			}
		}
	} else if err.Certainty == Unknown || tries.certainty == Unknown {
		// Even after a refusal, an earlier try without an answer may still reach a node.
		open[c] = p.session
	}
	return lock, err
}

func drawRequestID() (string, *Error) {
	var bits [requestIDBytes]byte
	if _, err := rand.Read(bits[:]); err != nil {
		return "", invalid(fmt.Errorf("generate a request id: %w", err))
	}
	return hex.EncodeToString(bits[:]), nil
}

func (p *plan) cancel() *wire.Request {
	return &wire.Request{Op: wire.Cancel, Key: p.Key, Owner: p.Owner, RequestID: p.RequestID}
}

func (c *cell) handOut(ctx context.Context, p *plan, reply links.Reply, waitEndsAt time.Time) (_ *Lock, err *Error) {
	if p.session != nil {
		return c.handOutInSession(ctx, p, reply, waitEndsAt)
	}
	if !reply.IsUsableGrant() {
		return nil, refused(reply.Answer)
	}
	l := c.grantedLock(p, reply.Answer)
	grant := renewer.Renewed{SentAt: reply.SentAt, Remaining: reply.Remaining}
	// After a wait the client doesn't know when the lease began, and a repeated grant may have little
	// time left. A renewal gives the lease its full time and an exact deadline.
	if c.clock.Now()-grant.SentAt > p.timing.Margin() || grant.Remaining < p.TTL/2 {
		if grant, err = c.renewFirst(ctx, l, waitEndsAt); err != nil {
			return nil, err
		}
	}
	l.hold(ctx, grant)
	return l, nil
}

// renewFirst renews a lease before the caller gets it. It retries until the lease or the retry timeout ends, and
// during an outage until the wait is over.
func (c *cell) renewFirst(ctx context.Context, l *Lock, waitEndsAt time.Time) (renewer.Renewed, *Error) {
	giveUpAt := time.Now().Add(min(l.timing.TTL, c.retryTimeout))
	round := c.pool.Start(ctx, l.request(wire.Renew), l.timing.AnswerWithin)
	defer round.Close()
	for tries := 1; ctx.Err() == nil; tries++ {
		reply, outage := round.Try()
		switch result := l.renewalResult(reply, outage).(type) {
		case renewer.Renewed:
			return result, nil
		case renewer.Ended:
			return renewer.Renewed{}, leaseEnded(Reason(result.Reason))
		case renewer.Failed:
			waitsOn := outage != nil && time.Now().Before(waitEndsAt)
			if !waitsOn && time.Now().After(giveUpAt) && ctx.Err() == nil {
				return renewer.Renewed{}, unconfirmedGrant()
			}
			if result.Refused || tries%result.Connections == 0 {
				round.Pause(l.timing.RetryAfter())
			}
		}
		round.Again()
	}
	return renewer.Renewed{}, interrupted(ctx, Unknown)
}
