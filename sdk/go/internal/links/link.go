// This file keeps one address connected for as long as the client lives.

package links

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// retryEvery is how often a broken link is tried again in the background.
	retryEvery = 3 * time.Second
	// retrySoonerEvery is the same after [Pool.ReconnectSooner].
	retrySoonerEvery = retryEvery / 4
	// retryAtOnceEvery is how often requests may cause a try before that.
	retryAtOnceEvery = 100 * time.Millisecond
)

// health orders links from the best to the worst.
type health int

const (
	up health = iota // a node has answered
	connecting
	down // broken or silent
)

type link struct {
	pool    *Pool
	address string
	ctx     context.Context
	stop    context.CancelFunc
	wanted  signal // a call needs a connection

	origin      origin
	ofOtherCell bool // its last welcome was from another cell, whose own pool uses the address
	hurried     bool // the next try is due although no call waits
	health      health
	conn        *conn     // takes the calls; nil between two connections
	err         error     // the last failure
	notBefore   time.Time // the earliest time of the next try
	queue       queue     // the calls that aren't sent yet

	// wasUp says that the last try succeeded. A call then waits for notBefore, and otherwise fails with err:
	// a working node also closes a connection, when its access token is removed.
	wasUp       bool
	hasNewToken bool // the last connection ended for a replaced token, and no try has ended since
}

// enqueue has the call sent as soon as there is a connection with room. The caller holds the mutex.
func (l *link) enqueue(c *call) {
	switch {
	case l.conn != nil:
		l.conn.writable.raise()
	case !l.wasUp && time.Now().Before(l.notBefore):
		c.finish(nil, l.err)
		return
	default:
		l.wanted.raise()
	}
	l.queue.push(c)
}

func (l *link) run() {
	for {
		began := time.Now()
		if c, err := l.open(l.ctx); err != nil {
			l.notOpened(fmt.Errorf("can't connect to %s: %w", l.address, err))
		} else {
			// A connection that has worked for a while may be made again at once.
			l.failed(l.serve(c), began)
		}
		if !l.rest() || !sleep(l.ctx, time.Until(l.notBefore)) {
			l.notOpened(fmt.Errorf("the connection to %s was given up", l.address))
			return
		}
	}
}

// open makes a connection, and lets it take the link's calls.
func (l *link) open(ctx context.Context) (*conn, error) {
	s, err := handshake(ctx, l.address, &l.pool.config)
	for pause := time.Duration(0); errors.Is(err, errTokenReplaced) && sleep(ctx, pause); pause = retryAtOnceEvery {
		s, err = handshake(ctx, l.address, &l.pool.config)
	}
	if err != nil {
		l.pool.mu.Lock()
		defer l.pool.mu.Unlock()
		l.pool.note(outcomeOf(l.address, nil))
		return nil, err
	}
	c, err := l.adopt(s)
	if err != nil {
		s.socket.Close()
	} else if connected := l.pool.config.Connected; connected != nil {
		connected()
	}
	if err == errOtherCell {
		l.pool.config.OtherCell(s.welcome.Cluster, l.address)
	}
	return c, err
}

func (l *link) adopt(s *stream) (*conn, error) {
	l.pool.mu.Lock()
	defer l.pool.mu.Unlock()
	latest := outcomeOf(l.address, s.welcome)
	l.pool.note(latest)
	if l.origin == given && l.pool.wouldTake(latest) {
		if err := l.pool.compare(l.ctx, latest); err != nil {
			return nil, err
		}
	}
	if s.welcome != nil {
		err := l.pool.welcomed(l.origin, s.welcome)
		if l.ofOtherCell = err == errOtherCell; err != nil {
			return nil, err
		}
	} else if l.origin == listed || l.ofOtherCell {
		return nil, errors.New("the node doesn't know this client, and may belong to another cluster")
	}
	l.conn, l.health, l.notBefore = startConn(l, s), up, time.Time{}
	l.wasUp, l.hasNewToken = true, false
	l.pool.settled.raise()
	return l.conn, nil
}

// serve returns why the link has no connection any more. A silent connection goes on taking calls
// until a new one replaces it, because the network may only be slow.
func (l *link) serve(c *conn) error {
	for {
		select {
		case <-c.ctx.Done():
			return c.broken()
		case <-c.fellSilent:
		}
		next, err := l.open(c.ctx)
		c.retire()
		if err != nil {
			return c.silence()
		}
		c = next
	}
}

func (l *link) notOpened(err error) {
	l.pool.mu.Lock()
	l.wasUp, l.hasNewToken = false, false
	l.pool.mu.Unlock()
	l.failed(err, time.Now())
}

func (l *link) failed(err error, triedAt time.Time) {
	l.pool.mu.Lock()
	defer l.pool.mu.Unlock()
	broke := l.conn != nil
	l.conn, l.health, l.err, l.notBefore = nil, down, err, triedAt.Add(retryAtOnceEvery)
	l.pool.settled.raise()
	if l.pool.matchMembers(); broke {
		l.pool.note(outcome{address: l.address})
		l.pool.hurryIfAllDown()
	}
	if l.wasUp && l.ctx.Err() == nil && l.counts() {
		l.wanted.raise()
		return
	}
	for l.queue.first != nil {
		l.queue.first.finish(nil, err)
	}
}

// rest waits until it is time for the next try, or a call needs one. It reports whether to try.
func (l *link) rest() bool {
	ticker := time.NewTicker(retrySoonerEvery)
	defer ticker.Stop()
	for over, rested := false, time.Duration(0); !over; {
		select {
		case <-l.ctx.Done():
			return false
		case <-ticker.C:
			rested += retrySoonerEvery
			skips := l.pool.config.SkipsRetry
			over = (rested%retryEvery == 0 || l.pool.reconnectsSooner()) && (skips == nil || !skips(l.address))
		case <-l.wanted:
		}
		l.pool.mu.Lock()
		// Another cell's address matters again only if a new cluster may have replaced the federation.
		over = over && !(l.ofOtherCell && l.pool.anyIsUp())
		if over = over || l.hurried || l.queue.first != nil; over {
			l.health, l.hurried = connecting, false
		}
		l.pool.mu.Unlock()
	}
	return true
}

func (p *Pool) reconnectsSooner() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Before(p.soonerUntil)
}

// sleep reports whether d has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
