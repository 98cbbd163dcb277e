// This file retries a request until a node decides it or the retry timeout ends, and builds the error.
//
// Retrying is safe, because each request that changes something has a request id or a lease id. These timeouts limit
// waits for the network, so they don't use the lease clock.

package kunci

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/wire"
)

const (
	// answerWithin is how long an answer may take after the wait. In this time a node proposes or refuses an acquire
	// that doesn't wait.
	answerWithin = 2 * time.Second
	// decidedWithin is how long all tries may take after the wait, however short the retry timeout is.
	decidedWithin = 5 * time.Second
	// waitedLong is the time after which a try may have been a wait in the queue.
	waitedLong = time.Second
	// pauseMax is the longest pause from a refusal to the next try.
	pauseMax = time.Second
	// waiterTriesEvery is the longest time from one try of a waiter to its next, with room for a late timer.
	waiterTriesEvery = 800 * time.Millisecond
	// insistFor is how long a request that doesn't queue, such as a release, is repeated.
	insistFor = 5 * time.Second
	// insistAnswerWithin is how long the answer to one of those may take. A try follows at most 3 redirects.
	insistAnswerWithin = time.Second
)

// retries has what the failed tries of one request have shown.
type retries struct {
	limit          time.Duration
	certainty      Certainty
	noAnswer       error                 // the last one
	undecided      *links.UndecidedError // the last one
	undecidedSince time.Time
	mayBeQueued    bool // a try was sent, and wasn't refused as one without effect
}

func newRetries(limit time.Duration) retries {
	return retries{limit: limit, certainty: NotApplied, noAnswer: links.ErrNoneLeft}
}

// note takes the error of a try. A request that may have been applied stays so, whatever comes later.
func (tries *retries) note(err error) {
	maybeApplied := false
	switch err := err.(type) {
	case *links.NoAnswerError:
		if maybeApplied = err.MaybeSent; !err.Listed || tries.noAnswer == links.ErrNoneLeft {
			tries.noAnswer = err
		}
	case *links.UndecidedError:
		tries.undecided, maybeApplied = err, err.MaybeApplied
	}
	if maybeApplied {
		tries.certainty, tries.mayBeQueued = Unknown, true
	}
}

// noteResend notes a try that the round has left without an answer, to turn to a new leader.
func (tries *retries) noteResend(round *links.Round) {
	if round.Resent() {
		tries.certainty, tries.mayBeQueued = Unknown, true
	}
}

// waited notes that the request may have been in the queue, so that earlier refusals no longer count.
func (tries *retries) waited() { tries.certainty, tries.undecidedSince = Unknown, time.Time{} }

// pause returns how long to pause after the last error, or false when the retry timeout is over. The pause grows with
// the outage, so that a thousand clients don't disturb the election of a leader.
func (tries *retries) pause(now time.Time, least time.Duration) (time.Duration, bool) {
	if tries.undecidedSince.IsZero() {
		tries.undecidedSince = now
	}
	outage := now.Sub(tries.undecidedSince)
	pause := max(least, min(outage/4, pauseMax))
	return pause, outage+pause < tries.limit
}

// over returns the error for a request whose time is up.
func (tries *retries) over() *Error {
	if tries.undecided == nil {
		return unreachable(tries.noAnswer, tries.certainty)
	}
	return &Error{
		Kind: ErrUnavailable, Code: tries.undecided.Code, Certainty: tries.certainty,
		Retry: RetryAfter, After: tries.undecided.After,
		detail: fmt.Sprintf("no decision within %v: %v", tries.limit, tries.undecided),
	}
}

// decide repeats an acquire or a begin until a node decides it, every connection has failed, or time is up. An acquire
// that may be in the queue goes on through every outage until its wait is over.
func (c *cell) decide(ctx context.Context, request *wire.Request, tries *retries) (links.Reply, *Error) {
	// A wait without limit has no bound: its connection notices when the node is gone.
	began, limited := time.Now(), ctx
	waitEndsAt, isLimited := endOfWait(request, began), request.Try || request.Wait > 0
	endsAt := waitEndsAt.Add(max(tries.limit, decidedWithin))
	var each time.Duration
	if isLimited {
		each = waitEndsAt.Sub(began) + answerWithin
		var cancel context.CancelFunc
		limited, cancel = context.WithDeadline(ctx, endsAt)
		defer cancel()
	}
	// A try at the last moment would only turn a certain refusal into an unknown outcome.
	hasNoTimeAfter := func(pause time.Duration) bool { return time.Until(endsAt) <= pause+wire.Pause }
	round := c.pool.Start(limited, request, each)
	defer round.Close()
	// All connections can break at once although the nodes are there. So each is made again before
	// they count as unreachable.
	mayBeCut, hadOutage := true, false
	for triedAt := began; ; triedAt = time.Now() {
		reply, err := round.Try()
		if tries.noteResend(round); err == nil {
			return reply, nil
		}
		if tries.note(err); ctx.Err() != nil {
			return links.Reply{}, interrupted(ctx, tries.certainty)
		}
		if tries.mayBeQueued && time.Now().Before(waitEndsAt) {
			hadOutage = true
			c.stayInQueue(round, tries, err, triedAt)
			if isLimited {
				left := max(time.Until(waitEndsAt), time.Millisecond)
				round.Shorten(left, left+answerWithin)
			}
			continue
		}
		long, late := time.Since(triedAt) >= waitedLong, time.Since(waitEndsAt) >= tries.limit
		pause, mayRetry := wire.Pause, true
		switch err := err.(type) {
		case *links.NoAnswerError:
			if err.NodeIsUp && (hadOutage || round.Resent()) && !request.Try {
				// The cluster's time stood still without a leader, so its end of the wait comes later.
				failure := timedOut()
				failure.Certainty = Unknown
				return links.Reply{}, failure
			}
			if long && err.MaybeSent {
				tries.waited()
				mayBeCut = true
			}
			if !hasNoTimeAfter(0) {
				continue
			}
		case *links.UndecidedError:
			if long {
				tries.waited()
			}
			mayBeCut = true
			pause, mayRetry = tries.pause(time.Now(), err.After)
		default:
			if !late && (!mayBeCut || tries.certainty == NotApplied) {
				return links.Reply{}, unreachable(tries.noAnswer, tries.certainty)
			}
			mayBeCut = false
		}
		if late || !mayRetry || hasNoTimeAfter(pause) {
			return links.Reply{}, tries.over()
		}
		round.Again()
		round.Pause(pause)
	}
}

// endOfWait returns when the wait of a request that began at that time is over.
func endOfWait(request *wire.Request, began time.Time) time.Time {
	if request.Try {
		return began
	}
	return began.Add(cmp.Or(request.Wait, wire.WaitMax))
}

// stayInQueue prepares the next try of a waiter during an outage. That try comes within a second of the last one,
// because a new leader passes over the waiters that aren't back after 2 s.
func (c *cell) stayInQueue(round *links.Round, tries *retries, err error, triedAt time.Time) {
	c.pool.ReconnectSooner()
	least := wire.Pause
	switch err := err.(type) {
	case *links.NoAnswerError:
		return // the round has other connections to try
	case *links.UndecidedError:
		least = err.After
	}
	pause, _ := tries.pause(time.Now(), least)
	round.Again()
	round.Pause(max(least, min(pause, waiterTriesEvery-time.Since(triedAt))))
}

// insist repeats a request until a node decides it, for 5 s at most.
func (c *cell) insist(ctx context.Context, request *wire.Request) (links.Reply, *Error) {
	return c.insistEvery(ctx, request, wire.Pause, nil)
}

// insistUntil is like insist, and then goes on until a deadline of the lease clock.
func (c *cell) insistUntil(request *wire.Request, deadline time.Duration) (links.Reply, *Error) {
	reply, err := c.insist(context.Background(), request)
	for err != nil && c.clock.Now() < deadline {
		ctx, cancel := context.WithTimeout(context.Background(), deadline-c.clock.Now())
		// An error that only says that the time is up would hide the outage.
		if later, failure := c.insist(ctx, request); failure == nil || isOutage(failure) {
			reply, err = later, failure
		}
		cancel()
	}
	return reply, err
}

// insistEvery is insist with the pause that follows a refusal, or a failure of every connection. Unless r is nil, the
// request goes on to the cells that r chooses.
func (c *cell) insistEvery(
	ctx context.Context, request *wire.Request, pause time.Duration, r *routing,
) (links.Reply, *Error) {
	giveUpAt := time.Now().Add(insistFor)
	round := c.pool.Start(ctx, request, insistAnswerWithin)
	defer func() { round.Close() }()
	// The first try and its redirects end before giveUpAt, so most requests need no context with that deadline.
	reply, err := round.Try()
	if err == nil && reply.Redirect == nil {
		return reply, nil
	}
	limited, cancel := context.WithDeadline(ctx, giveUpAt)
	defer cancel()
	round.Restrict(limited)
	for tries := newRetries(insistFor); ; reply, err = round.Try() {
		hurry := false
		if r != nil {
			hurry, err = r.afterTry(reply, err)
		}
		if err == nil {
			return reply, nil
		}
		tries.note(err)
		tries.noteResend(round)
		if _, tryNext := err.(*links.NoAnswerError); !tryNext {
			if round.Again(); !hurry {
				round.Pause(pause)
			}
		}
		switch {
		case ctx.Err() != nil:
			return links.Reply{}, interrupted(ctx, tries.certainty)
		case limited.Err() != nil:
			return links.Reply{}, tries.over()
		case r != nil && r.cell != c:
			round.Close()
			c, round = r.cell, r.cell.pool.Start(limited, request, insistAnswerWithin)
		}
	}
}

// try sends a request once, and follows its redirects.
func (c *cell) try(ctx context.Context, request *wire.Request, within time.Duration) (links.Reply, error) {
	round := c.pool.Start(ctx, request, within)
	defer round.Close()
	return round.Try()
}

// sleep returns after d, or when ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
