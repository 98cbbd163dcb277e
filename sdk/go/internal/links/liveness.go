// This file detects that a connection's node has stopped answering.

package links

import (
	"fmt"
	"time"
)

const (
	// pingAfter is the silence that causes a ping while an answer is missing.
	pingAfter = time.Second
	// pingIdleAfter is the same for an idle connection.
	pingIdleAfter = 15 * time.Second
	// goneAfter is how long a node has for its pong.
	goneAfter = 1500 * time.Millisecond
	// doubtedGoneAfter is the same after a caller has waited in vain.
	doubtedGoneAfter = 100 * time.Millisecond
	// lateAnswerWithin is how long a retired connection is read at most.
	lateAnswerWithin = time.Minute
	// retiredLookEvery is how often a retired connection looks whether a caller still waits.
	retiredLookEvery = time.Second
)

// liveness is the part of a conn that tracks silence. A time is zero while it doesn't apply.
type liveness struct {
	heardAt    time.Time // when the node last sent a line
	owedSince  time.Time // since when the node owes an answer and has sent nothing
	goneAt     time.Time // when a ping counts as unanswered
	retiredAt  time.Time // since when the connection takes no calls
	pingDue    bool
	silent     bool
	fellSilent chan struct{} // closed when silent is set

	alarm   *time.Timer // calls look
	alarmAt time.Time
}

func (c *conn) silence() error {
	return fmt.Errorf("%s accepts and doesn't answer", c.link.address)
}

// retire takes no more calls, but passes late answers on: a slow network must not cost a lock that
// the node has renewed.
func (c *conn) retire() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	if c.link.conn == c {
		c.link.conn = nil
		c.pool.leadsNoMore(c.node())
	}
	c.retiredAt = time.Now()
	c.stallCalls()
	c.lookBy(c.retiredAt)
}

func (c *conn) look() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	now := time.Now()
	c.alarmAt = time.Time{}
	switch {
	case !c.retiredAt.IsZero():
		if len(c.unanswered) == 0 || now.Sub(c.retiredAt) >= lateAnswerWithin {
			c.end(c.silence())
		}
		c.lookBy(now.Add(retiredLookEvery))
	case c.silent:
	case now.Before(c.quietUntil()):
		c.lookBy(c.quietUntil())
	case c.goneAt.IsZero():
		c.ping(goneAfter)
	default:
		c.silent = true
		close(c.fellSilent)
		c.setHealth(down)
		c.stallCalls()
	}
}

// The callers of the following methods hold the mutex.

func (c *conn) watch() {
	c.heardAt, c.fellSilent = time.Now(), make(chan struct{})
	c.alarm, c.alarmAt = time.AfterFunc(pingIdleAfter, c.look), c.heardAt.Add(pingIdleAfter)
}

// lookBy only ever makes the alarm earlier. An alarm that rings too early is set again, which costs
// less than setting it for each answer.
func (c *conn) lookBy(at time.Time) {
	if (c.alarmAt.IsZero() || at.Before(c.alarmAt)) && c.ctx.Err() == nil {
		c.alarmAt = at
		c.alarm.Reset(time.Until(at))
	}
}

func (c *conn) quietUntil() time.Time {
	switch {
	case !c.goneAt.IsZero():
		return c.goneAt
	case !c.owedSince.IsZero():
		return c.owedSince.Add(pingAfter)
	default:
		return c.heardAt.Add(pingIdleAfter)
	}
}

func (c *conn) expectAnswer() {
	if c.owedSince.IsZero() {
		c.owedSince = time.Now()
		c.lookBy(c.quietUntil())
	}
}

func (c *conn) heard() {
	c.heardAt, c.owedSince, c.goneAt = time.Now(), time.Time{}, time.Time{}
	if len(c.unanswered) > 0 {
		c.owedSince = c.heardAt
	}
	c.setHealth(up)
	c.lookBy(c.quietUntil())
}

// doubt leaves the connection out and pings, if the node has sent nothing since a call began that
// has now timed out.
func (c *conn) doubt(began time.Time) {
	if c.link.health == up && !c.heardAt.After(began) && time.Since(began) >= c.roundTripMax {
		c.setHealth(down)
		c.ping(doubtedGoneAfter)
	}
}

func (c *conn) ping(within time.Duration) {
	goneAt := time.Now().Add(max(within, c.roundTripMax))
	if c.goneAt.IsZero() {
		c.goneAt, c.pingDue = goneAt, true
		c.writable.raise()
	} else if goneAt.Before(c.goneAt) {
		c.goneAt = goneAt
	}
	c.lookBy(c.goneAt)
}

func (c *conn) setHealth(h health) {
	if c.link.conn == c {
		c.link.health = h
	}
}

// stallCalls tells the callers to ask other nodes too.
func (c *conn) stallCalls() {
	err := c.silence()
	for _, call := range c.unanswered {
		call.err = err
		call.round.notify()
	}
}
