// This file applies the keeps of a session to its locks.

package kunci

import (
	"slices"
	"time"

	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/renewer"
	"kunci.example/kunci-client/internal/wire"
)

// A keepAnswer is what a keep or a begin has said about the session's time.
type keepAnswer struct {
	renewer.Renewed
	age time.Duration
}

func keepAnswerOf(reply links.Reply) keepAnswer {
	return keepAnswer{renewer.Renewed{SentAt: reply.SentAt, Remaining: reply.Remaining}, reply.Age}
}

func (a keepAnswer) until() time.Duration { return a.SentAt + a.Remaining }

// keepInSession adds a lock to its session. It fails if the session is lost. If the session is kept past its deadline,
// it adds nothing and returns the session's lapse.
func (k *keeper) keepInSession(l *Lock, askedAt time.Duration) (lapse <-chan struct{}, _ *Error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := l.session
	now := k.refresh(&s.facts)
	if s.facts.Loss != "" {
		return nil, sessionLost(Reason(s.facts.Loss))
	}
	if s.lapse != nil {
		return s.lapse, nil
	}
	s.unreleased++
	l.place, s.locks = len(s.locks), append(s.locks, l)
	if k.checkHoldLimit(l); l.key == 0 {
		l.update(s.facts)
	}
	k.add(l, askedAt)
	k.setTimer(now)
	return nil, nil
}

// lose takes a node's word that a session has ended.
func (k *keeper) lose(s *session, reason string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refresh(&s.facts)
	k.publish(k.renewer.End(s.key, reason))
}

func (s *session) tell(told toldFunc, reply links.Reply, err error) {
	k, result := s.keeper, s.keepResult(reply, err)
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.refresh(&s.facts)
	// A lock near its hold limit gets its own deadline before the session's deadline moves beyond it.
	if _, kept := result.(renewer.Renewed); kept && keepAnswerOf(reply).until() >= s.newest.until() {
		s.newest = keepAnswerOf(reply)
		for _, l := range s.locks {
			k.checkHoldLimit(l)
		}
		if s.lapse != nil {
			k.restart(s, s.newest.Renewed)
			s.endLapse()
		}
	}
	k.publish(told(s.key, result, now))
	k.setTimer(now)
}

// keepResult says what the outcome of a keep means for the session. If the answer shows that leases may have ended,
// it first asks which are left, so that the keep extends no lock whose lease is gone.
func (s *session) keepResult(reply links.Reply, err error) renewer.Result {
	c := s.keeper.cell
	if err != nil || reply.Result != wire.Kept {
		return c.notRenewed(reply, err)
	}
	if unconfirmed := s.unconfirmed(reply.LostCount); len(unconfirmed) > 0 {
		// On a slow network, a page takes as long as the keep did.
		tokens, failure := s.list(max(s.timing.AnswerWithin, 2*(c.clock.Now()-reply.SentAt)))
		if failure != nil {
			return failure
		}
		s.confirm(unconfirmed, tokens, reply.LostCount)
	}
	return keepAnswerOf(reply).Renewed
}

func (s *session) unconfirmed(lostCount uint64) (locks []*Lock) {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	for _, l := range s.locks {
		if l.lostCount != lostCount {
			locks = append(locks, l)
		}
	}
	return locks
}

// list returns the tokens of the session's current leases in ascending order. Each page may take the time within.
func (s *session) list(within time.Duration) (tokens []uint64, failure renewer.Result) {
	c, request := s.keeper.cell, s.request(wire.List)
	for {
		page, err := c.try(s.ctx, request, within)
		if err != nil || page.Result != wire.Listed {
			return nil, c.notRenewed(page, err)
		}
		if tokens = append(tokens, page.Tokens...); !page.More {
			slices.Sort(tokens)
			return tokens, nil
		}
		if len(page.Tokens) == 0 || tokens[len(tokens)-1] <= request.After {
			return nil, c.notRenewed(page, nil) // the same page would come for ever
		}
		request.After = tokens[len(tokens)-1]
	}
}

// confirm ends those of the locks whose tokens aren't listed.
func (s *session) confirm(locks []*Lock, tokens []uint64, lostCount uint64) {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	for _, l := range locks {
		if _, listed := slices.BinarySearch(tokens, l.token); listed {
			l.lostCount = lostCount
		} else {
			s.keeper.refresh(&l.facts)
			s.keeper.end(l, string(ReasonUnknown))
		}
	}
}

// The callers of the following methods hold the keeper's mutex.

// checkHoldLimit has a lock renewed singly once less than a TTL is left of the hold limit that its grant named. Only
// such a renewal tells whether the limit has been raised since. The lock stays in the session.
func (k *keeper) checkHoldLimit(l *Lock) {
	newest := l.session.newest
	if left := l.endAge - newest.age; l.key == 0 && left < l.timing.TTL {
		// As after any renewal, a slow answer doesn't shorten the time that an earlier one gave.
		left = max(min(left, newest.Remaining), l.facts.Deadline+l.timing.Margin()-newest.SentAt)
		k.scheduleLock(l, renewer.Renewed{SentAt: newest.SentAt, Remaining: left, AtLimit: true})
	}
}

func (k *keeper) updateSession(s *session, facts renewer.Facts) {
	// Cluster time stands still in an outage, so the cluster may still have the session and its waiters. But a lock that
	// the program hasn't released would never expire if its session were kept.
	if Reason(facts.Loss) == ReasonDeadline && s.acquires > 0 && s.unreleased == 0 {
		k.beginLapse(s)
		return
	}
	s.facts = facts
	// Removing a lock moves the last one to its place, so this goes backwards.
	for i := len(s.locks) - 1; i >= 0; i-- {
		if l := s.locks[i]; l.key == 0 {
			k.update(l, facts)
		} else if facts.Loss != "" {
			k.end(l, facts.Loss)
		}
	}
	if facts.Loss != "" {
		s.cancel()
		s.endLapse()
		delete(k.sessions, s.key)
		delete(k.byTiming, s.timing)
	}
}

// beginLapse goes on keeping a session whose deadline has passed.
func (k *keeper) beginLapse(s *session) {
	if s.lapse == nil {
		s.lapse = make(chan struct{})
	}
	// No server has given this time, and no lock gets it. It makes a keep due at once.
	k.restart(s, renewer.Renewed{SentAt: k.cell.clock.Now() - s.timing.RenewEvery, Remaining: s.timing.TTL})
}

func (s *session) endLapse() {
	if s.lapse != nil {
		close(s.lapse)
		s.lapse = nil
	}
}

// restart replaces the session's entry in the renewer. The key stays, so that the keeps under way still count.
func (k *keeper) restart(s *session, from renewer.Renewed) {
	k.renewer.Forget(s.key)
	s.facts = k.renewer.Keep(s.key, s.timing, from, 0)
}

func (s *session) remove(l *Lock) {
	s.mustExpire = s.mustExpire || l.key != 0 && Reason(l.facts.Loss).certainty() == Unknown
	last := len(s.locks) - 1
	moved := s.locks[last]
	moved.place, s.locks[l.place] = l.place, moved
	s.locks = slices.Delete(s.locks, last, last+1)
	if last == 0 {
		s.usedAt = s.keeper.cell.clock.Now()
	}
}
