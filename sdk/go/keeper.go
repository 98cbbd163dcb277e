// The keeper runs the renewer: it supplies the time, sends the renewals, and updates the state of each lock.

package kunci

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/renewer"
	"kunci.example/kunci-client/internal/wire"
)

const (
	// tick is how often the clock is read while a lock is held, since no timer counts a suspend.
	tick = 250 * time.Millisecond
	// recentEndsMax bounds the ends that are remembered for locks which are about to be handed out.
	// Beyond it, the next renewal tells.
	recentEndsMax = 64
	// togetherFor is how long the renewals that were sent together share a goroutine. One that is still unanswered
	// then gets its own, which also notices a release. So the end of a client waits no longer for them.
	togetherFor = 100 * time.Millisecond
)

// A keeper keeps a client's locks in one cell. It runs no code of the program, and has goroutines only
// for the renewals under way, and for other requests of sessions.
type keeper struct {
	cell     *cell
	renewing sync.WaitGroup

	// mu also guards the state of each Lock. The clock is read while mu is held, so no answer can
	// bring back a lock that a caller has seen lost.
	mu         sync.Mutex
	renewer    renewer.Renewer
	lastKey    renewer.Key
	locks      map[renewer.Key]*Lock
	byToken    map[uint64]*Lock // the first of a list, since a request id that is used twice gives two locks one grant
	recentEnds []leaseEnd
	timer      *time.Timer // calls wake; nil while none is set
	timerAt    time.Duration

	sessions map[renewer.Key]*session    // those that are kept
	byTiming map[renewer.Timing]*session // the same, and those that are being begun
}

// A grantName is how a node names a lease when it reports its end.
type grantName struct {
	resource string // the first by name
	token    uint64 // the lease's own, since shared holders have one epoch
}

type leaseEnd struct {
	grantName
	reason  string
	heardAt time.Duration
}

func newKeeper(c *cell) *keeper {
	return &keeper{
		cell: c, locks: map[renewer.Key]*Lock{}, byToken: map[uint64]*Lock{},
		sessions: map[renewer.Key]*session{}, byTiming: map[renewer.Timing]*session{},
	}
}

// keep renews the lock from now on.
func (k *keeper) keep(l *Lock, grant renewer.Renewed) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.scheduleLock(l, grant)
	k.add(l, grant.SentAt)
	k.setTimer(k.cell.clock.Now())
}

// giveUp ends the lock for its release or transfer. It returns the loss if that came first. Otherwise the caller
// calls released afterwards, so that the end of the lock's session doesn't overtake the request.
func (k *keeper) giveUp(l *Lock, reason Reason) *Error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refresh(&l.facts)
	if s := l.session; s != nil && !l.letGo {
		k.refresh(&s.facts)
		s.unreleased--
	}
	l.letGo = true
	if loss := l.loss(); loss != nil {
		return loss
	}
	if l.givenUp = true; l.session != nil {
		l.session.releases++
	}
	k.end(l, string(reason))
	return nil
}

// ended takes a node's report that a lease has ended.
func (k *keeper) ended(report *wire.Answer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	end := leaseEnd{grantName{report.Key, report.Token}, report.Ending(), k.cell.clock.Now()}
	known := false
	for l := k.byToken[end.token]; l != nil; l = l.sameToken {
		if l.grantName == end.grantName {
			known = true
			k.end(l, end.reason)
		}
	}
	if !known {
		k.recentEnds = append(k.recentEnds, end)
		k.recentEnds = k.recentEnds[max(len(k.recentEnds)-recentEndsMax, 0):]
	}
}

// hurry repeats the failed renewals now, because there is a new leader.
func (k *keeper) hurry() {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cell.clock.Now()
	k.renewer.Hurry(now)
	k.setTimer(now)
}

func (k *keeper) wake() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.runDue(k.cell.clock.Now())
}

// stop is called when no lock is left, and none can come.
func (k *keeper) stop() {
	k.mu.Lock()
	k.stopTimer()
	k.mu.Unlock()
	k.renewing.Wait()
}

// A renewable is an entry of the renewer: a lock or a session.
type renewable interface {
	// tell passes the outcome of one try to the renewer.
	tell(told toldFunc, reply links.Reply, err error)
}

// renew waits for the result of one try, and after a failure for its late answer.
func (k *keeper) renew(entry renewable, ttl time.Duration, round *links.Round) {
	defer k.renewing.Done()
	defer round.Close()
	reply, err := round.Try()
	entry.tell(k.renewer.Told, reply, err)
	if err == nil {
		return
	}
	// An answer that takes longer than the TTL extends nothing.
	if reply, ok := round.Late(ttl); ok {
		entry.tell(k.renewer.ToldLate, reply, nil)
	}
}

// A lockRenewal is a renewal whose first try has started.
type lockRenewal struct {
	lock  *Lock
	round *links.Round
}

// renewTogether takes the answers that come promptly, because a goroutine and a timer cost more than the rest of a
// renewal. It passes each other try on to a goroutine.
func (k *keeper) renewTogether(renewals []lockRenewal) {
	defer k.renewing.Done()
	batch, limit := k.cell.pool.NewBatch(), togetherFor
	for _, r := range renewals {
		batch.Add(r.round)
		limit = min(limit, r.lock.timing.AnswerWithin/2)
	}
	batch.Collect(limit, func(index int, isDecided bool) {
		if r := renewals[index]; isDecided {
			r.lock.tell(k.renewer.Told, r.round.Decision(), nil)
			r.round.Close()
		} else {
			k.renewing.Add(1)
			go k.renew(r.lock, r.lock.timing.TTL, r.round)
		}
	})
}

type toldFunc func(renewer.Key, renewer.Result, time.Duration) []renewer.Change

func (l *Lock) tell(told toldFunc, reply links.Reply, err error) {
	k, result := l.cell.keeper, l.renewalResult(reply, err)
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.refresh(&l.facts)
	k.publish(told(l.key, result, now))
	k.setTimer(now)
}

// renewalResult says what the outcome of a try means for the lease, and notes how many wait.
func (l *Lock) renewalResult(reply links.Reply, err error) renewer.Result {
	if err != nil || reply.Result != wire.Renewed {
		return l.cell.notRenewed(reply, err)
	}
	l.queueLength.Store(int64(reply.Queue))
	return renewer.Renewed{SentAt: reply.SentAt, Remaining: reply.Remaining, Final: reply.Final}
}

// notRenewed says what an error or an unwanted answer means for a lease or a session.
func (c *cell) notRenewed(reply links.Reply, err error) renewer.Result {
	switch {
	case err != nil:
		_, undecided := err.(*links.UndecidedError)
		return renewer.Failed{Connections: c.pool.Len(), Refused: undecided}
	case reply.Ending() != "":
		return renewer.Ended{Reason: reply.Ending()}
	default:
		return renewer.Failed{Connections: c.pool.Len(), Refused: true}
	}
}

// The callers of the following methods hold k.mu.

// schedule gives the renewer a new entry.
func (k *keeper) schedule(timing renewer.Timing, grant renewer.Renewed) (renewer.Key, renewer.Facts) {
	k.lastKey++
	return k.lastKey, k.renewer.Keep(k.lastKey, timing, grant, rand.IntN(renewer.JitterMax+1))
}

func (k *keeper) scheduleLock(l *Lock, grant renewer.Renewed) {
	key, facts := k.schedule(l.timing, grant)
	l.key, k.locks[key] = key, l
	l.update(facts)
}

// add counts a new lock, and ends it if a node has reported its end since askedAt.
func (k *keeper) add(l *Lock, askedAt time.Duration) {
	k.cell.life.addLocks(1)
	l.sameToken, k.byToken[l.token] = k.byToken[l.token], l
	for _, end := range k.recentEnds {
		if end.grantName == l.grantName && end.heardAt >= askedAt {
			k.end(l, end.reason)
		}
	}
}

// end makes a lock lost, unless it is lost already.
func (k *keeper) end(l *Lock, reason string) {
	if l.key != 0 {
		k.publish(k.renewer.End(l.key, reason))
	} else if facts := l.facts; facts.Loss == "" {
		facts.Loss = reason
		k.update(l, facts)
	}
}

// refresh brings the facts of a lock or a session up to the time that it returns, without waiting for the timer.
func (k *keeper) refresh(facts *renewer.Facts) time.Duration {
	now := k.cell.clock.Now()
	if facts.Loss == "" && (facts.LossAt(now) != "" || facts.UncertainAt(now) != facts.Failing) {
		k.runDue(now)
	}
	return now
}

func (k *keeper) runDue(now time.Duration) {
	due, changes := k.renewer.Due(now)
	k.publish(changes)
	renewals := make([]lockRenewal, 0, len(due))
	for _, key := range due {
		if l := k.locks[key]; l != nil {
			renewals = append(renewals, lockRenewal{l, k.cell.pool.Start(l.context(), l.request(wire.Renew), l.timing.AnswerWithin)})
		} else if s := k.sessions[key]; s != nil { // a due lock may just have been lost with its session
			k.keepOrEnd(s, now)
		}
	}
	if len(renewals) > 0 {
		k.renewing.Add(1)
		go k.renewTogether(renewals)
	}
	k.stopTimer()
	k.setTimer(now)
}

func (k *keeper) startRenewal(ctx context.Context, entry renewable, request *wire.Request, timing renewer.Timing) {
	// The round starts here, not in its goroutine, so that the nearest deadline is sent first.
	round := k.cell.pool.Start(ctx, request, timing.AnswerWithin)
	k.renewing.Add(1)
	go k.renew(entry, timing.TTL, round)
}

func (k *keeper) publish(changes []renewer.Change) {
	for _, change := range changes {
		if l := k.locks[change.Key]; l != nil {
			k.update(l, change.Facts)
		} else if s := k.sessions[change.Key]; s != nil {
			k.updateSession(s, change.Facts)
		}
	}
}

func (k *keeper) update(l *Lock, facts renewer.Facts) {
	if l.update(facts); facts.Loss != "" {
		k.remove(l)
	}
}

func (k *keeper) remove(l *Lock) {
	delete(k.locks, l.key)
	if l.session != nil {
		l.session.remove(l)
	}
	if before := k.byToken[l.token]; before != l {
		for before.sameToken != l {
			before = before.sameToken
		}
		before.sameToken = l.sameToken
	} else if l.sameToken != nil {
		k.byToken[l.token] = l.sameToken
	} else {
		delete(k.byToken, l.token)
	}
	k.cell.life.addLocks(-1)
}

func (k *keeper) setTimer(now time.Duration) {
	at, ok := k.renewer.WakeAt()
	// The millisecond lets the answers of one read arrive, so that the next renewals go together.
	at = min(max(at, now+time.Millisecond), now+tick)
	if ok && (k.timer == nil || at < k.timerAt) {
		k.stopTimer()
		k.timer, k.timerAt = time.AfterFunc(at-now, k.wake), at
	}
}

func (k *keeper) stopTimer() {
	if k.timer != nil {
		k.timer.Stop()
		k.timer = nil
	}
}
