// This file runs one open connection, and matches each answer to its call by the tag.

package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"

	"kunci.example/kunci-client/internal/wire"
)

const (
	// unansweredMax is one below the number of requests at which a node stops reading, so that it
	// still reads a ping.
	unansweredMax = 4095
	// writeBytesMax ends a write after the line that reaches it.
	writeBytesMax = 64 << 10
	// ownTag marks hellos and pings.
	ownTag = 0
)

var errAstray = errors.New("it answered another request than was asked; check that it is a kunci node")

// BestEffortRefusal is what a connection answers by itself, in place of sending an acquire or a begin to a
// cluster without a quorum.
var BestEffortRefusal = &wire.Answer{Result: wire.Refused, Details: &wire.Details{Code: "best_effort"}}

// A conn has a goroutine that reads and one that writes, so no caller ever blocks on a socket.
type conn struct {
	*stream
	link     *link
	pool     *Pool
	ctx      context.Context // ends with the connection
	end      context.CancelCauseFunc
	writable signal

	unanswered map[uint64]*call
	lastTag    uint64
	announced  wire.Announcement // the last one
	liveness
}

// startConn is called with the mutex held.
func startConn(l *link, s *stream) *conn {
	c := &conn{stream: s, link: l, pool: l.pool, writable: newSignal(), unanswered: map[uint64]*call{}}
	c.ctx, c.end = context.WithCancelCause(l.ctx)
	// Closing the socket is what ends a read or a write that blocks.
	c.pool.running.Add(1)
	context.AfterFunc(c.ctx, func() {
		defer c.pool.running.Done()
		c.socket.Close()
	})
	c.watch()
	c.writable.raise()
	c.pool.spawn(func() { c.end(c.write()) })
	c.pool.spawn(func() {
		c.end(c.read())
		c.failCalls()
	})
	return c
}

func (c *conn) broken() error {
	return fmt.Errorf("the connection to %s broke: %w", c.link.address, context.Cause(c.ctx))
}

func (c *conn) failCalls() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	c.alarm.Stop()
	if c.retiredAt.IsZero() {
		c.pool.leadsNoMore(c.node())
	}
	c.setHealth(down)
	err := c.broken()
	for _, call := range c.unanswered {
		call.finish(nil, err)
	}
}

func (c *conn) write() error {
	var lines []byte
	for {
		select {
		case <-c.ctx.Done():
			return c.ctx.Err()
		case <-c.writable:
		}
		// One read wakes many callers. When they run first, their next requests share this write.
		runtime.Gosched()
		if lines = c.appendQueued(lines[:0]); len(lines) == 0 {
			continue
		}
		if _, err := c.writer.Write(lines); err != nil {
			return err
		}
		if len(lines) >= writeBytesMax {
			c.writable.raise()
		}
	}
}

func (c *conn) appendQueued(lines []byte) []byte {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	if c.link.conn != c || c.ctx.Err() != nil {
		return lines
	}
	if c.pingDue {
		c.pingDue = false
		lines = (&wire.Request{Op: wire.Ping}).Append(lines, ownTag)
	}
	queue := &c.link.queue
	for queue.first != nil && len(c.unanswered) < unansweredMax && len(lines) < writeBytesMax {
		call := queue.first
		// So no renewal follows the release of its lease, even before its goroutine has noticed.
		if err := call.round.ctx.Err(); err != nil {
			call.finish(nil, err)
			continue
		}
		if op := call.round.request.Op; (op == wire.Acquire || op == wire.Begin) && c.refusesAcquires() {
			call.finish(BestEffortRefusal, nil)
			continue
		}
		call.withdraw()
		c.lastTag++
		call.conn, call.tag = c, c.lastTag
		c.unanswered[call.tag] = call
		c.expectAnswer()
		lines = call.round.request.Append(lines, call.tag)
	}
	return lines
}

func (c *conn) refusesAcquires() bool {
	return c.welcome != nil && c.welcome.BestEffort && !c.pool.config.BestEffort
}

// forget frees the place of a call. The caller holds the mutex.
func (c *conn) forget(tag uint64) {
	if len(c.unanswered) >= unansweredMax {
		c.writable.raise()
	}
	delete(c.unanswered, tag)
}

// read passes on the answers of one read together, so that they share the mutex and a reading of the time.
func (c *conn) read() error {
	var answers []*wire.Answer
	for {
		answer, err := c.nextAnswer()
		if err == nil {
			if answers = append(answers, answer); answer.Tagged && c.hasLine() {
				continue
			}
		}
		if err := cmp.Or(c.deliver(answers), err); err != nil {
			return err
		}
		clear(answers)
		answers = answers[:0]
		switch {
		case answer.Tagged:
		case answer.Result == wire.Ended:
			c.pool.config.Ended(answer)
		case answer.Result == wire.Members:
			if c.pool.announce(c, answer.Announcement) {
				c.pool.config.NewLeader()
			}
			c.pool.learn(c, answer.Addresses)
		case answer.Result == wire.Refused:
			// A refusal without a tag is about the whole connection.
			return errors.New(answer.Explain())
		}
	}
}

func (c *conn) nextAnswer() (*wire.Answer, error) {
	answer, err := c.next()
	switch {
	case err != nil || answer.Code != "unauthenticated":
	case c.pool.config.Token.replaced(c.shown):
		c.pool.mu.Lock()
		defer c.pool.mu.Unlock()
		if c.link.conn == c {
			c.link.hasNewToken = true
		}
		return nil, errTokenReplaced
	case c.shown != "":
		// A node gives a caller with a bad token the same answer as one without any.
		answer.Detail = "the node refused this client's access token, which is wrong, revoked or expired: " +
			"`kunci access token new` makes a new one"
	case os.Getenv("KUNCI_ACCESS_WITHHELD") == "1":
		answer.Detail += "; the `kunci exec` or `kunci elect` around this program keeps its access token to itself: " +
			"give it --pass-access-token"
	}
	return answer, err
}

func (c *conn) deliver(answers []*wire.Answer) error {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	for _, answer := range answers {
		if call := c.unanswered[answer.Tag]; call != nil {
			if !answer.IsAbout(&call.round.request) {
				return errAstray
			}
			c.pool.answered(c.link, answer)
			call.finish(answer, nil)
		}
	}
	if len(answers) > 0 {
		c.heard()
	}
	return nil
}
