// The keeper runs the renewer: it supplies the time, sends the renewals, and updates the state of each lock.

package kunci

import (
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
)

// A keeper keeps all locks of one client. It runs no code of the program, and has goroutines only
// for the renewals under way.
type keeper struct {
	client   *Client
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

func newKeeper(c *Client) *keeper {
	return &keeper{client: c, locks: map[renewer.Key]*Lock{}, byToken: map[uint64]*Lock{}}
}

// keep renews the lock from now on.
func (k *keeper) keep(l *Lock, grant renewer.Renewed) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.client.life.addLocks(1)
	k.lastKey++
	l.key = k.lastKey
	k.locks[l.key] = l
	l.sameToken, k.byToken[l.token] = k.byToken[l.token], l
	l.update(k.renewer.Keep(l.key, l.timing, grant, rand.IntN(renewer.JitterMax+1)))
	for _, end := range k.recentEnds {
		if end.grantName == l.grantName && end.heardAt >= grant.SentAt {
			k.publish(k.renewer.End(l.key, end.reason))
		}
	}
	k.setTimer(k.client.clock.Now())
}

// giveUp ends the lock for its release or transfer. It returns the loss if that came first.
func (k *keeper) giveUp(l *Lock, reason Reason) *Error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refresh(l)
	if loss := l.loss(); loss != nil {
		return loss
	}
	l.givenUp = true
	k.publish(k.renewer.End(l.key, string(reason)))
	return nil
}

// ended takes a node's report that a lease has ended.
func (k *keeper) ended(report *wire.Answer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	end := leaseEnd{grantName{report.Key, report.Token}, report.Ending(), k.client.clock.Now()}
	known := false
	for l := k.byToken[end.token]; l != nil; l = l.sameToken {
		if l.grantName == end.grantName {
			known = true
			k.publish(k.renewer.End(l.key, end.reason))
		}
	}
	if !known {
		k.recentEnds = append(k.recentEnds, end)
		k.recentEnds = k.recentEnds[max(len(k.recentEnds)-recentEndsMax, 0):]
	}
}

func (k *keeper) wake() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.runDue(k.client.clock.Now())
}

// stop is called when no lock is left, and none can come.
func (k *keeper) stop() {
	k.mu.Lock()
	k.stopTimer()
	k.mu.Unlock()
	k.renewing.Wait()
}

// renew waits for the result of one try, and after a failure for its late answer.
func (k *keeper) renew(l *Lock, round *links.Round) {
	defer k.renewing.Done()
	defer round.Close()
	reply, err := round.Try()
	k.tell(k.renewer.Told, l, l.renewalResult(reply, err))
	if err == nil {
		return
	}
	// An answer that takes longer than the TTL extends nothing.
	if reply, ok := round.Late(l.timing.TTL); ok {
		k.tell(k.renewer.ToldLate, l, l.renewalResult(reply, nil))
	}
}

type toldFunc func(renewer.Key, renewer.Result, time.Duration) []renewer.Change

func (k *keeper) tell(told toldFunc, l *Lock, result renewer.Result) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.refresh(l)
	k.publish(told(l.key, result, now))
	k.setTimer(now)
}

// renewalResult says what the outcome of a try means for the lease, and notes how many wait.
func (l *Lock) renewalResult(reply links.Reply, err error) renewer.Result {
	switch {
	case err != nil:
		_, undecided := err.(*links.UndecidedError)
		return renewer.Failed{Connections: l.client.pool.Len(), Refused: undecided}
	case reply.Result == wire.Renewed:
		l.queueLength.Store(int64(reply.Queue))
		return renewer.Renewed{SentAt: reply.SentAt, Remaining: reply.Remaining, Final: reply.Final}
	case reply.Ending() != "":
		return renewer.Ended{Reason: reply.Ending()}
	default:
		return renewer.Failed{Connections: l.client.pool.Len(), Refused: true}
	}
}

// The callers of the following methods hold k.mu.

// refresh brings the lock up to the time that it returns, without waiting for the timer.
func (k *keeper) refresh(l *Lock) time.Duration {
	now := k.client.clock.Now()
	if l.facts.Loss == "" && (l.facts.LossAt(now) != "" || l.facts.UncertainAt(now) != l.facts.Failing) {
		k.runDue(now)
	}
	return now
}

func (k *keeper) runDue(now time.Duration) {
	due, changes := k.renewer.Due(now)
	k.publish(changes)
	for _, key := range due {
		l := k.locks[key]
		// The round starts here, not in its goroutine, so that the nearest deadline is sent first.
		round := k.client.pool.Start(l.context(), l.request(wire.Renew), l.timing.AnswerWithin)
		k.renewing.Add(1)
		go k.renew(l, round)
	}
	k.stopTimer()
	k.setTimer(now)
}

func (k *keeper) publish(changes []renewer.Change) {
	for _, change := range changes {
		l := k.locks[change.Key]
		if l.update(change.Facts); l.facts.Loss != "" {
			k.remove(l)
		}
	}
}

func (k *keeper) remove(l *Lock) {
	delete(k.locks, l.key)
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
	k.client.life.addLocks(-1)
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
