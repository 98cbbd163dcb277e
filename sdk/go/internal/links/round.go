// This file runs the attempts of one request: it follows redirects, applies timeouts, and accepts late answers.

package links

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

const (
	// electedAfter is the pause when the leader's process has ended. The members notice that too, and
	// elect another in about this time.
	electedAfter = 50 * time.Millisecond
	// redirectsMax is how many redirects one try follows.
	redirectsMax = 3
	// disownedMax is how often a transfer or cancel is repeated after a node has named another cell. That node's table
	// may be old, and the request can't go elsewhere. For a release, such an answer never decides.
	disownedMax = 3
)

// ErrNoneLeft says that a round has tried every link.
var ErrNoneLeft = errors.New("every connection was tried")

// A NoAnswerError says that one link gave no answer, or none yet.
type NoAnswerError struct {
	Err       error
	MaybeSent bool // the request may reach a node, and take effect
	NodeIsUp  bool // the try has run out of time on a connection that still works
	Listed    bool // the address is from a list of members, so the error says less to the program's user
}

func (e *NoAnswerError) Error() string { return e.Err.Error() }
func (e *NoAnswerError) Unwrap() error { return e.Err }

// An UndecidedError says that a node can't decide now. The same request may succeed in a moment.
type UndecidedError struct {
	Code, Detail string
	MaybeApplied bool
	After        time.Duration // the pause before the next try
}

func (e *UndecidedError) Error() string { return e.Detail }

// A Reply is an answer that decides a request.
type Reply struct {
	*wire.Answer
	SentAt time.Duration // read from [Config.Now] before the try that was answered
}

// A call is one request on one link.
type call struct {
	round     *Round
	link      *link
	began     time.Time
	sentAt    time.Duration
	redirects int // how many led to it

	queued         bool // until it is sent
	previous, next *call
	conn           *conn // once it is sent
	tag            uint64

	answer    *wire.Answer
	err       error // why there is no answer; one may still come unless the call is finished
	finished  bool
	overtaken bool // another node was announced as the leader before an answer came
}

// withdraw takes the call from its queue or its connection. The caller holds the mutex.
func (c *call) withdraw() {
	if c.queued {
		c.link.queue.remove(c)
	} else if c.conn != nil {
		c.conn.forget(c.tag)
	}
}

// finish gives the call its last result. The caller holds the mutex.
func (c *call) finish(answer *wire.Answer, err error) {
	c.withdraw()
	c.answer, c.err, c.finished = answer, err, true
	c.round.notify()
}

func (c *call) decided() bool {
	return c.answer != nil && c.answer.Result != wire.Moved && !c.answer.Passing()
}

// A Round tries one request on one link after another. The answer to a slow try still counts while
// later ones are under way. One goroutine at a time may use a round.
type Round struct {
	pool    *Pool
	ctx     context.Context
	request wire.Request
	within  time.Duration
	news    signal
	alarm   *time.Timer // raises news; nil until a try has a time limit

	batch *Batch // set while that waits for news of the round, under the pool's mutex
	index int    // the round's in its batch

	first   call // saves an allocation, since most rounds have one call
	current *call
	tried   []*link
	slow    []*call
	refusal *call // a slow try that was refused

	disowned int // see disownedMax

	newLeader <-chan struct{} // the pool's when the last call was made
	resent    bool
}

// Start begins a round and its first try, without blocking. Each try may take the time within, or
// any time if that is zero. Nothing is sent after ctx has ended. The caller closes the round, once.
func (p *Pool) Start(ctx context.Context, request *wire.Request, within time.Duration) *Round {
	r, _ := p.spare.Get().(*Round)
	if r == nil {
		r = &Round{pool: p, news: newSignal()}
	}
	r.ctx, r.request, r.within = ctx, *request, within
	r.sendNext()
	return r
}

// Try returns the result of the try under way, or else makes one on the best link that is left. The
// error is [ErrNoneLeft], a [*NoAnswerError] or an [*UndecidedError].
func (r *Round) Try() (Reply, error) {
	if r.current == nil {
		r.sendNext()
	}
	reply, err := Reply{}, ErrNoneLeft
	// A redirect replaces the current call.
	for r.current != nil {
		reply, err = r.await(r.current)
	}
	if err == nil {
		return reply, nil
	}
	// A late refusal counts only when no node said anything newer: the resource may be free by now.
	refusal := r.refusal
	r.refusal = nil
	if _, undecided := err.(*UndecidedError); refusal != nil && !undecided {
		return Reply{refusal.answer, refusal.sentAt}, nil
	}
	return Reply{}, err
}

// Decision is [Round.Try] for a round that a batch has handed out as decided. It needs neither a timer nor the mutex.
func (r *Round) Decision() Reply {
	c := r.current
	r.current = nil
	return Reply{c.answer, c.sentAt}
}

// Again lets every link be tried once more.
func (r *Round) Again() { r.tried = r.tried[:0] }

// Pause returns after d, when the round's context ends, or when a new leader was announced since the last try began.
func (r *Round) Pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.ctx.Done():
	case <-r.newLeader:
		r.newLeader = nil
	}
}

// Resent reports whether the round has turned to a new leader while a call that may take effect had no answer.
func (r *Round) Resent() bool { return r.resent }

// Restrict replaces the round's context with one that was derived from it.
func (r *Round) Restrict(ctx context.Context) {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	r.ctx = ctx
}

// Shorten gives the following tries of an acquire the rest of its wait, and the time that each may take.
func (r *Round) Shorten(wait, within time.Duration) {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	r.request.Wait, r.within = wait, within
}

// Late waits for a slow try to be decided. It reports false when none is within the limit.
func (r *Round) Late(limit time.Duration) (Reply, bool) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		r.pool.mu.Lock()
		late := r.collectSlow()
		r.pool.mu.Unlock()
		if late == nil {
			late, r.refusal = r.refusal, nil
		}
		if late != nil {
			return Reply{late.answer, late.sentAt}, true
		}
		if len(r.slow) == 0 {
			return Reply{}, false
		}
		select {
		case <-r.news:
		case <-timer.C:
			return Reply{}, false
		case <-r.ctx.Done():
			return Reply{}, false
		}
	}
}

// Close withdraws the tries without an answer. One that wasn't sent yet won't be. The round must not be used
// afterwards, because its memory serves a later one.
func (r *Round) Close() {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	if r.current != nil {
		r.current.withdraw()
	}
	for _, c := range r.slow {
		c.withdraw()
	}
	*r = Round{pool: r.pool, news: r.news, alarm: r.alarm, tried: r.tried[:0]}
	r.pool.spare.Put(r)
}

func (r *Round) sendNext() {
	sentAt := r.pool.config.Now()
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	if l := r.pool.pick(r.tried); l != nil {
		r.send(l, sentAt, 0)
	}
}

// await returns when c is no longer the current call. News may be left from an earlier call or round, so it
// only causes a look at the call and the time.
func (r *Round) await(c *call) (reply Reply, err error) {
	if r.within > 0 {
		// A batch may have used up a part of the time.
		if left := r.within - time.Since(c.began); r.alarm == nil {
			r.alarm = time.AfterFunc(left, r.news.raise)
		} else {
			r.alarm.Reset(left)
		}
		defer r.alarm.Stop()
	}
	for r.current == c {
		if done := r.ctx.Done(); done == nil {
			<-r.news
		} else {
			select {
			case <-r.news:
			case <-done:
			}
		}
		r.pool.mu.Lock()
		if !c.finished && r.within > 0 && time.Since(c.began) >= r.within {
			c.err = fmt.Errorf("no answer from %s within %v", c.link.address, r.within)
			if conn := c.link.conn; conn != nil {
				conn.doubt(c.began)
			}
		}
		reply, err = r.settle(c)
		r.pool.mu.Unlock()
	}
	return reply, err
}

// The callers of the following methods hold the mutex.

func (r *Round) send(l *link, sentAt time.Duration, redirects int) {
	c := &r.first
	if c.round != nil {
		c = new(call)
	}
	*c = call{round: r, link: l, began: time.Now(), sentAt: sentAt, redirects: redirects}
	r.current, r.tried, r.newLeader = c, append(r.tried, c.link), r.pool.newLeader
	c.link.enqueue(c)
}

// settle returns the result of the try and clears r.current, unless the try goes on.
func (r *Round) settle(c *call) (Reply, error) {
	r.current = nil
	if c.decided() {
		if c.answer.Redirect == nil || !r.request.GivesUp() || r.disowned == disownedMax {
			return Reply{c.answer, c.sentAt}, nil
		}
		if r.request.Op != wire.Release {
			r.disowned++
		}
	}
	if late := r.collectSlow(); late != nil {
		c.withdraw()
		return Reply{late.answer, late.sentAt}, nil
	}
	switch {
	case c.answer != nil && c.answer.Result == wire.Moved:
		return Reply{}, r.redirect(c)
	case c.answer != nil:
		return Reply{}, &UndecidedError{c.answer.Code, c.answer.Explain(), c.answer.MaybeApplied, c.answer.Pause()}
	case r.ctx.Err() != nil:
		c.withdraw()
		return Reply{}, c.noAnswer(fmt.Errorf("no answer from %s", c.link.address), c.conn != nil)
	case c.overtaken:
		return Reply{}, r.resend(c)
	case c.finished:
		r.pool.leadsNoMore(c.link.node())
		if c.conn == nil && c.redirects > 0 {
			return Reply{}, noLeader("redirected, and "+c.err.Error(), electedAfter)
		}
		return Reply{}, c.noAnswer(c.err, c.conn != nil)
	case c.err != nil:
		r.pool.wasLate(c.link.node())
		r.slow = append(r.slow, c)
		return Reply{}, c.noAnswer(c.err, true)
	default:
		r.current = c
		return Reply{}, nil
	}
}

func (c *call) noAnswer(err error, maybeSent bool) error {
	nodeIsUp := !c.finished && !c.overtaken && c.conn != nil && c.conn == c.link.conn &&
		c.link.health == up && !c.conn.silent && c.conn.heardAt.After(c.began)
	err = c.round.pool.outcomes.explain(err, c.round.pool.majority)
	return &NoAnswerError{err, maybeSent, nodeIsUp, c.link.origin == listed || c.link.ofOtherCell}
}

// resend repeats an overtaken call on the best link. That counts as a redirect, so that a try has a limit.
func (r *Round) resend(c *call) error {
	r.slow, r.resent = append(r.slow, c), r.resent || c.conn != nil
	r.Again()
	next := r.pool.pick(nil)
	if next == nil || c.redirects == redirectsMax {
		return c.noAnswer(c.err, c.conn != nil)
	}
	r.send(next, r.pool.config.Now(), c.redirects+1)
	return nil
}

func (r *Round) redirect(c *call) error {
	if c.redirects == redirectsMax {
		return noLeader(fmt.Sprintf("redirected %d times without finding the leader", redirectsMax), wire.Pause)
	}
	leader := c.answer.Leader
	// An announcement may have come between the redirect and this goroutine's turn.
	if r.pool.followsAnnouncement() && (r.pool.isBehind(c.link) || r.newLeader != r.pool.newLeader) {
		leader = r.pool.leader
	}
	next := r.pool.follow(leader, r.tried)
	if next == nil {
		return noLeader("redirected in a circle to "+leader, wire.Pause)
	}
	r.send(next, r.pool.config.Now(), c.redirects+1)
	return nil
}

// collectSlow forgets the slow tries that have finished. It notes a refusal among them, and returns
// one that succeeded.
func (r *Round) collectSlow() (succeeded *call) {
	r.slow = slices.DeleteFunc(r.slow, func(c *call) bool {
		switch {
		case !c.decided():
		case c.answer.Result == wire.Refused:
			r.refusal = c
		default:
			succeeded = c
		}
		return c.finished
	})
	return succeeded
}

func noLeader(detail string, after time.Duration) error {
	return &UndecidedError{Code: "no_leader", Detail: detail, After: after}
}
