// Package renewer decides when to renew which lease, and knows the state of each.
//
// It has no clock and no network. Callers pass the time in, as a duration since any fixed instant, and get
// back the renewals to send and the changes. tests/vectors/renewer.txt has its rules as scenarios.
package renewer

import (
	"cmp"
	"slices"
	"time"
)

const (
	// underWayMax bounds the renewals without a result, since a connection carries 4,096 requests.
	underWayMax = 1024
	// togetherMax is how much earlier a renewal may go, to share a write with one that is due.
	togetherMax = 250 * time.Millisecond
)

// A Key names a lease within one client.
type Key uint64

// A Change has the new facts about a lease.
type Change struct {
	Key   Key
	Facts Facts
}

// A Renewer has all leases of one client, until they are lost or forgotten. The zero value has none.
// It isn't safe for concurrent use.
type Renewer struct {
	leases   map[Key]*lease
	renewals schedule // by the time of the next renewal
	turns    schedule // by the time at which a lease becomes uncertain or lost
	underWay int
}

// Keep begins to keep a lease under a new key, and returns the first facts about it. The jitter is
// 0 to [JitterMax], so that leases which began together aren't renewed together.
func (r *Renewer) Keep(key Key, timing Timing, grant Renewed, jitter int) Facts {
	if r.leases == nil {
		r.leases = make(map[Key]*lease)
	}
	l := newLease(key, timing, grant, jitter)
	r.leases[key] = l
	r.reschedule(l)
	return l.Facts
}

// Forget stops keeping a lease.
func (r *Renewer) Forget(key Key) {
	l := r.leases[key]
	if l == nil {
		return
	}
	delete(r.leases, key)
	r.renewals.remove(&l.renewal)
	r.turns.remove(&l.turn)
	if l.underWay {
		r.underWay--
	}
}

// WakeAt returns when to call [Renewer.Due] again, or false while there is no lease.
func (r *Renewer) WakeAt() (time.Duration, bool) {
	switch {
	case len(r.turns) == 0:
		return 0, false
	case len(r.renewals) == 0 || r.underWay >= underWayMax:
		return r.turns[0].at, true
	default:
		return min(r.turns[0].at, r.renewals[0].at), true
	}
}

// Due returns the leases to renew, nearest deadline first, and the changes that time has made. Each
// is returned once. The caller passes the result of each renewal to [Renewer.Told].
func (r *Renewer) Due(now time.Duration) (renew []Key, changes []Change) {
	for r.turns.due(now) {
		changes = append(changes, r.change(r.turns[0].lease.key, func(l *lease) { l.timePassed(now) })...)
	}
	if !r.renewals.due(now) || r.underWay >= underWayMax {
		return nil, changes
	}
	var ready []*lease
	r.renewals.walk(0, now+togetherMax, func(p place) {
		if p.at-now <= p.lease.timing.RenewEvery/20 {
			ready = append(ready, p.lease)
		}
	})
	slices.SortFunc(ready, func(a, b *lease) int {
		return cmp.Or(cmp.Compare(a.Deadline, b.Deadline), cmp.Compare(a.key, b.key))
	})
	for _, l := range ready[:min(len(ready), underWayMax-r.underWay)] {
		l.underWay = true
		r.underWay++
		r.renewals.remove(&l.renewal)
		renew = append(renew, l.key)
	}
	return renew, changes
}

// Told notes the result of the renewal that is under way.
func (r *Renewer) Told(key Key, result Result, now time.Duration) []Change {
	return r.change(key, func(l *lease) {
		if !l.underWay {
			return
		}
		l.underWay = false
		r.underWay--
		if failed, ok := result.(Failed); ok {
			l.failed(failed, now)
		} else {
			l.answered(result, now)
		}
	})
}

// ToldLate notes the answer to a try that has counted as failed. Like any answer, it counts from
// when its request was sent, and brings nothing back after the deadline.
func (r *Renewer) ToldLate(key Key, result Result, now time.Duration) []Change {
	return r.change(key, func(l *lease) { l.answered(result, now) })
}

// End notes that a lease has ended, apart from any renewal.
func (r *Renewer) End(key Key, reason string) []Change {
	return r.change(key, func(l *lease) { l.Loss = reason })
}

// Hurry ends the pauses after failed renewals.
func (r *Renewer) Hurry(now time.Duration) {
	for _, l := range r.leases {
		if l.failures > 0 {
			l.renewAt = min(l.renewAt, now)
			r.reschedule(l)
		}
	}
}

func (r *Renewer) change(key Key, apply func(*lease)) []Change {
	l := r.leases[key]
	if l == nil {
		return nil
	}
	before := l.Facts
	apply(l)
	if l.Loss == "" {
		r.reschedule(l)
	} else {
		r.Forget(key)
	}
	if l.Facts == before {
		return nil
	}
	return []Change{{key, l.Facts}}
}

func (r *Renewer) reschedule(l *lease) {
	r.turns.set(&l.turn, l.turnsAt())
	if l.underWay {
		r.renewals.remove(&l.renewal)
	} else {
		r.renewals.set(&l.renewal, l.renewAt)
	}
}
