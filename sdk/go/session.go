// This file begins sessions, lets acquires use them, and ends those that aren't needed any more.

package kunci

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"time"

	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/renewer"
	"kunci.example/kunci-client/internal/wire"
)

// endWithin is the time for the one try to end a session. If that fails, the session expires.
const endWithin = time.Second

var secretEncoding = base64.RawURLEncoding

// A session keeps all locks that have one timing. It is one entry of the renewer, and its locks copy its facts.
type session struct {
	keeper *keeper
	timing renewer.Timing
	begun  chan struct{} // closed when the begin is over

	// These are set before begun is closed.
	err    *Error
	proof  *wire.Session
	key    renewer.Key
	ctx    context.Context // ends with the session
	cancel context.CancelFunc

	// The keeper's mutex guards the rest.
	facts  renewer.Facts
	newest keepAnswer // the one that gave the deadline
	locks  []*Lock
	usedAt time.Duration // when a lock or a call last left

	acquires   int // under way
	releases   int // releases and transfers under way
	unreleased int // locks, even lost ones, that the program has neither released nor transferred

	// lapse is set while the session is kept past its deadline, and is closed when a keep is answered or the session is
	// over. In that time the session has no lock, and its facts only schedule the keeps.
	lapse chan struct{}

	// mustExpire says that an end could release a lease whose work still runs, and skip its lock-delay. That is a lease
	// whose lock was lost near its hold limit, or one that has moved and that the caller has got from another cell.
	mustExpire bool
}

// name returns what a request needs to name the session, or nil if s is nil.
func (s *session) name() *wire.Session {
	if s == nil {
		return nil
	}
	return s.proof
}

func (s *session) request(op wire.Op) *wire.Request { return &wire.Request{Op: op, Session: s.proof} }

// enterSession sets the plan's session, unless the lock is to be renewed singly. The time for a begin shortens the
// plan's wait. Unless it fails, the caller calls leave with that session.
func (c *cell) enterSession(ctx context.Context, p *plan) *Error {
	if !c.sessions || p.singly {
		return nil
	}
	s, err := c.keeper.enter(p.timing)
	if err != nil {
		return err
	}
	if err := c.awaitBegin(ctx, s, p); err != nil {
		c.keeper.leave(s)
		return err
	}
	p.session, p.Session = s, s.proof
	return nil
}

func (c *Client) awaitBegin(ctx context.Context, s *session, p *plan) *Error {
	select {
	case <-s.begun:
	default:
		began := c.clock.Now()
		select {
		case <-ctx.Done():
			return interrupted(ctx, NotApplied)
		case <-s.begun:
		}
		// A free resource is granted however short the wait is, so the request is still sent.
		if !p.spend(c.clock.Now() - began) {
			p.Wait = time.Millisecond
		}
	}
	if s.err == nil {
		return nil
	}
	// Whatever became of the begin, no acquire was sent.
	own := *s.err
	own.Certainty = NotApplied
	return &own
}

// enter returns the session for a timing, which may still be beginning.
func (k *keeper) enter(timing renewer.Timing) (*session, *Error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s := k.byTiming[timing]; s != nil && s.proof != nil {
		k.refresh(&s.facts)
	}
	s := k.byTiming[timing]
	if s == nil {
		// Several acquires share the begin, so the context of none of them ends it.
		ctx, done, err := k.cell.life.call(context.Background())
		if err != nil {
			return nil, err
		}
		s = &session{keeper: k, timing: timing, begun: make(chan struct{})}
		k.byTiming[timing] = s
		go func() {
			defer done()
			k.begin(ctx, s)
		}()
	}
	s.acquires++
	return s, nil
}

// leave ends an acquire in a session. It does nothing if s is nil.
func (k *keeper) leave(s *session) {
	if s != nil {
		k.endCall(s, &s.acquires)
	}
}

// released ends a release or a transfer in a session. It does nothing if s is nil.
func (k *keeper) released(s *session) {
	if s != nil {
		k.endCall(s, &s.releases)
	}
}

func (k *keeper) endCall(s *session, count *int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	*count--
	s.usedAt = k.cell.clock.Now()
}

// forbidEnd lets the session expire when it isn't needed any more.
func (k *keeper) forbidEnd(s *session) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s.mustExpire = true
}

// begin asks the cluster for the session, and has it kept from then on.
func (k *keeper) begin(ctx context.Context, s *session) {
	defer close(s.begun)
	proof, reply, err := k.cell.askForSession(ctx, s.timing.TTL)
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cell.clock.Now()
	if err != nil {
		delete(k.byTiming, s.timing)
		s.err = err
		return
	}
	s.proof, s.newest, s.usedAt = proof, keepAnswerOf(reply), now
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.key, s.facts = k.schedule(s.timing, s.newest.Renewed)
	k.sessions[s.key] = s
	k.setTimer(now)
}

func (c *cell) askForSession(ctx context.Context, ttl time.Duration) (*wire.Session, links.Reply, *Error) {
	var bits [wire.SecretBytes]byte
	if _, err := rand.Read(bits[:]); err != nil {
		return nil, links.Reply{}, invalid(fmt.Errorf("generate the secret of a session: %w", err))
	}
	secret := secretEncoding.EncodeToString(bits[:])
	// A begin never waits in a queue, so it has the time limits of a try.
	begin := &wire.Request{
		Op: wire.Begin, Session: &wire.Session{Secret: secret, Guard: *c.guard}, TTL: ttl, Owner: c.owner, Try: true,
	}
	tries := newRetries(c.retryTimeout)
	reply, err := c.decide(ctx, begin, &tries)
	switch {
	case err != nil:
		return nil, reply, err
	case reply.Answer == links.BestEffortRefusal:
		return nil, reply, bestEffort(NotApplied)
	case reply.Result != wire.Begun:
		return nil, reply, refused(reply.Answer)
	default:
		return &wire.Session{ID: reply.SessionID, Secret: secret}, reply, nil
	}
}

// handOutInSession gives the lock the session's deadline. However long the wait was, it needs no renewal unless that
// deadline has passed.
func (c *cell) handOutInSession(ctx context.Context, p *plan, reply links.Reply, waitEndsAt time.Time) (*Lock, *Error) {
	if reply.EndsSession() {
		c.keeper.lose(p.session, reply.Ending())
	}
	if !reply.IsUsableGrant() || reply.EndAge == 0 {
		return nil, refused(reply.Answer)
	}
	l := c.grantedLock(p, reply.Answer)
	l.values, l.lostCount, l.endAge = ctx, reply.LostCount, reply.EndAge
	patience := max(min(l.timing.TTL, c.retryTimeout), l.timing.AnswerWithin)
	giveUpAt := time.Now().Add(max(patience, time.Until(waitEndsAt)))
	for {
		lapse, err := c.keeper.keepInSession(l, reply.SentAt)
		if err != nil {
			c.releaseInBackground(*l.request(wire.Release), l.session)
			return nil, err
		} else if lapse == nil {
			return l, nil
		} else if err := c.awaitKeep(ctx, l, lapse, giveUpAt); err != nil {
			return nil, err
		}
	}
}

// awaitKeep holds a grant back until the lapse of its session is over.
func (c *cell) awaitKeep(ctx context.Context, l *Lock, lapse <-chan struct{}, giveUpAt time.Time) *Error {
	timer := time.NewTimer(time.Until(giveUpAt))
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return interrupted(ctx, Unknown)
	case <-timer.C:
		return unconfirmedGrant()
	case <-lapse:
	}
	if l.session.ctx.Err() != nil {
		return nil // keepInSession reports the loss
	}
	// The lease may have ended meanwhile, and a keep confirms only the locks that the session already has.
	_, err := c.renewFirst(ctx, l, giveUpAt)
	return err
}

// during runs f in the background and reports true, unless the session is over. f has to return when s.ctx ends.
// Unlike a task, it doesn't delay Close.
func (k *keeper) during(s *session, f func()) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s.facts.Loss != "" {
		return false
	}
	k.renewing.Add(1)
	go func() {
		defer k.renewing.Done()
		f()
	}()
	return true
}

// endUnusedSessions ends the sessions without a lock, and returns the channels of endSession.
func (k *keeper) endUnusedSessions() (answers []<-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, s := range k.sessions {
		if k.refresh(&s.facts); s.facts.Loss == "" && s.isUnused() {
			answers = append(answers, k.endSession(s))
		}
	}
	return answers
}

// The callers of the following methods hold the keeper's mutex.

func (s *session) isUnused() bool { return len(s.locks) == 0 && s.acquires == 0 && s.releases == 0 }

// keepOrEnd sends a keep that is due, unless the session isn't needed any more.
func (k *keeper) keepOrEnd(s *session, now time.Duration) {
	switch {
	case s.lapse != nil && s.acquires == 0:
		k.publish(k.renewer.End(s.key, string(ReasonDeadline)))
	case s.isUnused() && now-s.usedAt >= s.timing.TTL:
		k.endSession(s)
	default:
		k.startRenewal(s.ctx, s, s.request(wire.Keep), s.timing)
	}
}

// endSession stops keeping a session, and tries once to tell the cluster. The channel is closed after that try.
func (k *keeper) endSession(s *session) <-chan struct{} {
	k.publish(k.renewer.End(s.key, string(ReasonReleased)))
	tried := make(chan struct{})
	if s.mustExpire {
		close(tried)
		return tried
	}
	k.renewing.Add(1)
	go func() {
		defer k.renewing.Done()
		defer close(tried)
		ctx, cancel := context.WithTimeout(context.Background(), endWithin)
		defer cancel()
		k.cell.try(ctx, s.request(wire.End), 0)
	}()
	return tried
}
