// One lease, and the effect of each event on it.

package renewer

import "time"

// JitterMax is the largest jitter. It makes renewals a tenth earlier.
const JitterMax = 1000

// A Result is what came of one try to renew: [Renewed], [Failed] or [Ended].
type Result interface{ result() }

// Renewed says that the lease lasts for Remaining from SentAt. A grant says the same.
type Renewed struct {
	SentAt    time.Duration // read before the request was sent
	Remaining time.Duration
	Final     bool // no later renewal extends the lease, unless the hold limit is raised
	AtLimit   bool // of a grant: it ends at the hold limit, unless a renewal, which is due at once, finds a later one
}

// Failed says that an attempt gave no information about the lease.
type Failed struct {
	Connections int  // how many the client has
	Refused     bool // a server can't decide now, so asking the others at once would only add load
}

// Ended says that the lease has ended, with the server's word for how.
type Ended struct{ Reason string }

func (Renewed) result() {}
func (Failed) result()  {}
func (Ended) result()   {}

// Facts are all that a holder needs to compute the state of its lock from the time.
type Facts struct {
	Deadline time.Duration // when the lease counts as lost
	DoubtAt  time.Duration // when it becomes uncertain by time alone, unless it is Final
	Failing  bool          // renewals don't get through
	Final    bool          // no renewal extends it any more, unless the hold limit is raised
	AtLimit  bool          // Deadline is the hold limit, which may have been raised
	Loss     string        // why it is lost; empty while it isn't
}

// LossAt returns why the lease is lost at that time, or "" if it isn't.
func (f Facts) LossAt(now time.Duration) string {
	switch {
	case f.Loss != "" || now < f.Deadline:
		return f.Loss
	case f.Final || f.AtLimit:
		return "hold_limit"
	default:
		return "deadline"
	}
}

// UncertainAt reports whether a lease that isn't lost is uncertain at that time.
func (f Facts) UncertainAt(now time.Duration) bool {
	return f.Failing || !f.Final && now >= f.DoubtAt
}

// RemainingAt returns how long the lease certainly lasts from that time; zero once it is lost.
func (f Facts) RemainingAt(now time.Duration) time.Duration {
	if f.LossAt(now) != "" {
		return 0
	}
	return f.Deadline - now
}

type lease struct {
	Facts
	key        Key
	timing     Timing
	renewEvery time.Duration // with the jitter
	renewAt    time.Duration
	newestAt   time.Duration // when the newest of the answered renewals was sent
	underWay   bool          // a renewal is
	failures   int           // in a row
	doubted    bool          // DoubtAt has passed, and was reported

	renewal, turn entry // its places in the two schedules
}

func newLease(key Key, timing Timing, grant Renewed, jitter int) *lease {
	l := &lease{key: key, timing: timing}
	l.renewal.lease, l.turn.lease = l, l
	l.renewEvery = timing.RenewEvery - timing.RenewEvery/(10*JitterMax)*time.Duration(min(jitter, JitterMax))
	l.Deadline = timing.deadline(grant)
	l.DoubtAt = min(grant.SentAt+timing.DoubtAfter(), l.Deadline)
	l.Final = grant.Final
	// A repeated grant has less than its TTL left, and is renewed sooner.
	l.renewAt = grant.SentAt + min(l.renewEvery, grant.Remaining/3)
	if l.AtLimit = grant.AtLimit; l.AtLimit {
		l.renewAt = grant.SentAt
	}
	return l
}

// turnsAt returns when the state changes by time alone.
func (l *lease) turnsAt() time.Duration {
	if l.Final || l.doubted {
		return l.Deadline
	}
	return l.DoubtAt
}

func (l *lease) timePassed(now time.Duration) {
	l.doubted = true
	if l.Loss = l.LossAt(now); l.Loss == "" {
		l.Failing = !l.Final
	}
}

func (l *lease) answered(result Result, now time.Duration) {
	switch result := result.(type) {
	case Ended:
		l.Loss = result.Reason
	case Renewed:
		if now < l.Deadline {
			l.renewed(result)
		} else {
			l.timePassed(now)
		}
	}
}

func (l *lease) renewed(r Renewed) {
	// Answers may overtake each other, and the server never shortens a lease: the later times hold.
	if deadline := l.timing.deadline(r); deadline > l.Deadline {
		l.Deadline, l.Final = deadline, r.Final
	} else if r.Final && r.SentAt >= l.newestAt {
		l.Final = true
	}
	l.renewAt = max(l.renewAt, r.SentAt+l.renewEvery)
	l.newestAt, l.AtLimit = max(l.newestAt, r.SentAt), false
	if !l.Final {
		l.DoubtAt = max(l.DoubtAt, min(r.SentAt+l.timing.DoubtAfter(), l.Deadline))
	}
	l.Failing, l.failures, l.doubted = false, 0, false
}

func (l *lease) failed(f Failed, now time.Duration) {
	l.failures++
	everywhere := l.failures%max(f.Connections, 1) == 0
	l.Failing = l.Failing || everywhere && !l.Final
	l.renewAt = now
	if everywhere || f.Refused {
		l.renewAt += l.timing.RetryAfter()
	}
}
