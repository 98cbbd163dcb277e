// This file derives the timing of renewals from a TTL.

package renewer

import (
	"fmt"
	"time"
)

const (
	// ttlMin leaves most of a lease after the margin and one round trip.
	ttlMin = 100 * time.Millisecond
	// renewEveryMin keeps a client from doing nothing but renew.
	renewEveryMin = 10 * time.Millisecond
)

// A Timing says when to renew a lease, and how long to rely on it.
type Timing struct {
	TTL          time.Duration
	RenewEvery   time.Duration // from sending one renewal to sending the next
	AnswerWithin time.Duration // from sending a renewal to trying another connection
}

// NewTiming checks that the two times can work together.
func NewTiming(ttl, renewEvery time.Duration) (Timing, error) {
	t := Timing{TTL: ttl, RenewEvery: renewEvery}
	if ttl < ttlMin {
		return Timing{}, fmt.Errorf("a TTL of %v is too short for a safety margin of %v: use at least %v",
			ttl, t.Margin(), ttlMin)
	}
	if renewEvery < renewEveryMin || renewEvery > ttl/2 {
		return Timing{}, fmt.Errorf("a renewal every %v can't keep a TTL of %v: use %v to half of the TTL",
			renewEvery, ttl, renewEveryMin)
	}
	// After a missing answer there must be time for another try.
	room := (ttl - renewEvery - t.Margin()) / 2
	t.AnswerWithin = min(max(ttl/6, 100*time.Millisecond), 5*time.Second, room)
	return t, nil
}

// Margin is subtracted from each answered remaining time, because clocks run at different rates and
// stopping takes a moment.
func (t Timing) Margin() time.Duration { return t.TTL/100 + 20*time.Millisecond }

// RetryAfter is the pause after a round of failed renewals.
func (t Timing) RetryAfter() time.Duration {
	return min(max(t.TTL/20, 20*time.Millisecond), time.Second)
}

// DoubtAfter is how long a lease goes without an answered renewal before it is uncertain.
func (t Timing) DoubtAfter() time.Duration { return t.TTL/2 + min(t.AnswerWithin, t.TTL/6) }

// deadline returns until when no other client can be granted the resource. No lease has more time
// than its TTL, so a larger number isn't believed.
func (t Timing) deadline(r Renewed) time.Duration {
	return r.SentAt + max(min(r.Remaining, t.TTL)-t.Margin(), 0)
}
