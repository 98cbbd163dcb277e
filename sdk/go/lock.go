// This file defines Lock, the holder's view of a lease.

package kunci

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kunci.example/kunci-client/internal/renewer"
	"kunci.example/kunci-client/internal/wire"
)

// A Lock is a lease that the client renews until it is released or lost. It is safe for concurrent use. A lock that the
// program forgets to release is renewed for as long as the process lives, up to the policy's maximum hold time.
//
// Having this value doesn't prove that the lock is still held. See the package documentation.
type Lock struct {
	grantName
	also        []string // the other resources
	epoch       uint64
	cell        *cell   // the one that granted it
	leaseID     *string // behind a pointer, which package fmt doesn't follow
	owner       string
	timing      renewer.Timing
	key         renewer.Key     // zero while the lock has the facts of its session
	values      context.Context // the acquire's
	session     *session        // nil if the lease is renewed singly
	endAge      time.Duration   // the session's age at the lease's hold limit
	scheduledAt time.Time

	releaseOnce sync.Once
	releaseErr  *Error
	toldSuccess bool // the cluster has confirmed a release that says that a job has succeeded
	queueLength atomic.Int64
	checkFailed atomic.Bool             // the last Check, WaitHeld or fence has told the program not to work
	unreported  atomic.Pointer[holding] // set from the end of the lock until its hooks are called

	// The keeper's mutex guards the rest.
	facts     renewer.Facts
	givenUp   bool   // Release or Transfer came before any loss
	letGo     bool   // Release or Transfer was called, before or after a loss
	sameToken *Lock  // the next in the keeper's list for this token
	place     int    // its index among the session's locks
	lostCount uint64 // the session's count at which the lease was last known to be current

	// Most locks are released before anybody asks for these, so they are made on demand.
	ctx     context.Context
	err     *Error
	final   chan struct{}
	cancels []context.CancelCauseFunc // of the contexts that end with the lock
	changed chan struct{}             // nil while nobody listens
}

func (c *cell) newLock(p *plan, leaseID string, token, epoch uint64) *Lock {
	l := &Lock{
		grantName: grantName{p.Key, token}, epoch: epoch, cell: c, leaseID: &leaseID,
		owner: p.Owner, timing: p.timing, session: p.session,
	}
	if p.Kind != nil {
		l.also = p.Kind.Also
	}
	return l
}

// grantedLock returns the lock of a grant. If that is of a pool, the lock has the members that the grant names.
func (c *cell) grantedLock(p *plan, grant *wire.Answer) *Lock {
	l := c.newLock(p, grant.LeaseID, grant.Token, grant.Epoch)
	if len(grant.Members) > 0 {
		l.resource, l.also = grant.Members[0], grant.Members[1:]
	}
	l.scheduledAt = grant.ScheduledAt
	return l
}

// hold has the lock renewed from now on. Its context gets the values of ctx.
func (l *Lock) hold(ctx context.Context, grant renewer.Renewed) {
	l.values = ctx
	l.cell.keeper.keep(l, grant)
}

// Resource returns the name of the locked resource. For a lock on several, it returns the first of [Lock.Resources].
func (l *Lock) Resource() string { return l.resource }

// Resources returns the names of all locked resources, sorted by their bytes.
func (l *Lock) Resources() []string { return append([]string{l.resource}, l.also...) }

// Owner returns the name under which others see the lock. For an adopted lock it returns the client's
// owner, while others see the one that the transfer named.
func (l *Lock) Owner() string { return l.owner }

// Token returns the fencing token, 1 to 2^53-1. Send it with each write. The protected resource remembers the largest
// token that it has seen, and refuses smaller ones.
//
// The token of an exclusive lock is larger than that of every earlier grant. With [Shared] or [Permits], holders that
// overlap without a gap all get the token of the first one (the epoch), so a fence accepts them all.
func (l *Lock) Token() uint64 { return l.epoch }

// GrantToken returns the token of this particular lease, which identifies it in a [Status], in the audit log and to
// operators. For an exclusive lock it equals [Lock.Token]. Don't use it for fencing.
func (l *Lock) GrantToken() uint64 { return l.token }

// ScheduledAt returns the time of a [Cron] that this run stands for. Every attempt gets the same time, so it serves as
// an idempotency key. It has the offset of the calendar's zone, so its date is that of a report. Any other lock, and an
// adopted one, returns the zero time.
func (l *Lock) ScheduledAt() time.Time { return l.scheduledAt }

// QueueLength returns how many requests were waiting at the last renewal, so that a holder can decide to release early.
// It is zero before the first renewal, and always in a session. For a lock on several resources, it is the longest
// queue.
func (l *Lock) QueueLength() int { return int(l.queueLength.Load()) }

// LeaseID returns the proof of ownership. Anyone who has it can renew and release the lock.
func (l *Lock) LeaseID() Secret { return Secret(*l.leaseID) }

// String returns the resource and the fencing token.
func (l *Lock) String() string { return fmt.Sprintf("lock on %q with token %d", l.resource, l.epoch) }

// Context returns a context that is cancelled when the lock is lost or released, even if no node answers. Its
// [context.Cause] is then an [*Error] of kind [ErrLost], with the [Reason]. It has the values of the acquire's context,
// but neither its deadline nor its cancellation.
//
// After the machine resumes from a suspend, the context ends within 250 ms; [Lock.Check] fails at once.
func (l *Lock) Context() context.Context {
	l.cell.keeper.mu.Lock()
	defer l.cell.keeper.mu.Unlock()
	return l.context()
}

// State reads the clock, and returns the state at this moment. A released lock is [Lost].
func (l *Lock) State() State { return l.look().state }

// Remaining returns how long the lock is certainly held if no further renewal succeeds, or zero once it is lost. The
// time is measured from before the request was sent, minus a margin of 1 % of the TTL and 20 ms.
func (l *Lock) Remaining() time.Duration { return l.look().remaining }

// Check returns nil if new work may start, and otherwise [ErrUncertain] or [ErrLost]. It reads the
// clock and asks no node, so call it before each step of work.
func (l *Lock) Check() error {
	now := l.look()
	l.checkFailed.Store(now.state != Held)
	if now.state == Uncertain {
		return uncertain(l.resource, now.remaining)
	}
	return now.loss.orNil()
}

// WaitHeld is like [Lock.Check], but waits while the lock is uncertain. It returns nil when the lock
// is held, [ErrLost] when it is lost, and otherwise an error that wraps that of ctx.
func (l *Lock) WaitHeld(ctx context.Context) error {
	for {
		// The context is read first, so that a loss which has ended it is reported as the loss.
		changed, ended := l.Changed(), ctx.Err() != nil
		now := l.look()
		l.checkFailed.Store(now.state != Held)
		switch {
		case now.state == Lost:
			return now.loss
		case ended:
			return interrupted(ctx, NotApplied)
		case now.state == Held:
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Changed returns a channel that is closed at the next change of state; there is none after [Lost].
// Call it before [Lock.State], so that no change falls between the two.
func (l *Lock) Changed() <-chan struct{} {
	l.cell.keeper.mu.Lock()
	defer l.cell.keeper.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.changed
}

// IsFinal reports whether renewals no longer extend the lease, because the policy's maximum hold time is near. The lock
// will be lost after [Lock.Remaining], unless an operator raises that limit. The client goes on renewing a final lock,
// which is no longer final once a renewal has found the raised limit.
func (l *Lock) IsFinal() bool { return l.look().final }

// Final returns a channel that is closed when [Lock.IsFinal] becomes true. If the lock stops being final, call Final
// again for a new channel.
func (l *Lock) Final() <-chan struct{} {
	l.cell.keeper.mu.Lock()
	defer l.cell.keeper.mu.Unlock()
	if l.final == nil {
		if l.final = make(chan struct{}); l.facts.Final {
			close(l.final)
		}
	}
	return l.final
}

// A snapshot is a lock at one moment.
type snapshot struct {
	state          State
	remaining      time.Duration
	loss           *Error
	final, givenUp bool
}

func (l *Lock) look() snapshot {
	l.cell.keeper.mu.Lock()
	defer l.cell.keeper.mu.Unlock()
	now := l.cell.keeper.refresh(&l.facts)
	s := snapshot{Held, l.facts.RemainingAt(now), l.loss(), l.facts.Final, l.givenUp}
	if s.loss != nil {
		s.state = Lost
	} else if l.facts.UncertainAt(now) {
		s.state = Uncertain
	}
	return s
}

// cancelAtEnd ends another context with the lock. With context.AfterFunc, there would be a moment at
// which the lock is lost and that context isn't done.
func (l *Lock) cancelAtEnd(cancel context.CancelCauseFunc) {
	l.cell.keeper.mu.Lock()
	defer l.cell.keeper.mu.Unlock()
	l.addCancel(cancel)
}

func (l *Lock) request(op wire.Op) *wire.Request {
	return &wire.Request{Op: op, Key: l.resource, LeaseID: *l.leaseID, Session: l.session.name()}
}

// The callers of the following methods hold the keeper's mutex.

// loss returns nil while the lock isn't lost, and afterwards the same error each time.
func (l *Lock) loss() *Error {
	if reason := Reason(l.facts.Loss); reason != "" && l.err == nil {
		l.err = lost(l.resource, reason, reason.certainty())
	}
	return l.err
}

func (l *Lock) context() context.Context {
	if l.ctx == nil {
		var cancel context.CancelCauseFunc
		l.ctx, cancel = context.WithCancelCause(context.WithoutCancel(l.values))
		l.addCancel(cancel)
	}
	return l.ctx
}

func (l *Lock) addCancel(cancel context.CancelCauseFunc) {
	if loss := l.loss(); loss != nil {
		cancel(loss)
	} else {
		l.cancels = append(l.cancels, cancel)
	}
}

// update takes new facts from the keeper.
func (l *Lock) update(facts renewer.Facts) {
	if facts.Final && !l.facts.Final {
		// The logger is code of the program, so it must not run under the keeper's mutex.
		l.cell.life.background(func() {
			l.cell.log(slog.LevelWarn, "a lock is near the policy's limit on holding it", "resource", l.resource)
		})
		if l.final != nil {
			close(l.final)
		}
	} else if l.facts.Final && !facts.Final {
		l.final = nil
	}
	if l.changed != nil && (facts.Loss != "" || facts.Failing != l.facts.Failing) {
		close(l.changed)
		l.changed = nil
	}
	l.facts = facts
	if facts.Loss != "" {
		for _, cancel := range l.cancels {
			cancel(l.loss())
		}
		l.cancels = nil
	}
}
