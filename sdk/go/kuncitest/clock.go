// This file moves and stops the clocks of a test server and its clients.

package kuncitest

import (
	"maps"
	"sync"
	"time"

	kunci "kunci.example/kunci-client"
)

// Advance moves the clocks of the clients ahead, and then the server's, by whole milliseconds. It is
// like a pause of every client: nothing is renewed in between, so a lock with less than d remaining
// is lost when Advance returns. Other locks are renewed afterwards, in the background.
func (s *Server) Advance(d time.Duration) {
	s.t.Helper()
	if d < 0 {
		s.t.Fatalf("kuncitest: can't advance by %v: time doesn't go back", d)
	}
	// The server holds requests back meanwhile. Otherwise it could renew a lease by its old time that
	// the client counts from its new time.
	s.post("clock", fields{"prepare": true})
	s.clock.advance(d.Truncate(time.Millisecond))
	s.post("clock", fields{"advanceMs": d.Milliseconds()})
}

// Freeze stops the clocks of the server and its clients. Only [Server.Advance] then ends a lease or a
// wait, or makes a renewal due. Contexts and the time limits of the network go on in real time.
func (s *Server) Freeze() {
	s.t.Helper()
	s.post("clock", fields{"frozen": true})
	s.clock.setFrozen(true)
}

// Unfreeze restarts the clocks from the time at which they stopped.
func (s *Server) Unfreeze() {
	s.t.Helper()
	s.clock.setFrozen(false)
	s.post("clock", fields{"frozen": false})
}

// A clock is the [kunci.Clock] of all clients of one server.
type clock struct {
	mu        sync.Mutex
	offset    time.Duration // from the system's clock, or the time itself while frozen
	frozen    bool
	listeners map[*func()]struct{}
}

func newClock() *clock { return &clock{listeners: map[*func()]struct{}{}} }

func (c *clock) Now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.frozen {
		return c.offset
	}
	return kunci.SystemClock().Now() + c.offset
}

func (c *clock) OnAdvance(f func()) (stop func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listeners[&f] = struct{}{}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.listeners, &f)
	}
}

func (c *clock) advance(d time.Duration) {
	c.mu.Lock()
	c.offset += d
	listeners := maps.Clone(c.listeners)
	c.mu.Unlock()
	for f := range listeners {
		(*f)()
	}
}

func (c *clock) setFrozen(frozen bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case frozen && !c.frozen:
		c.offset += kunci.SystemClock().Now()
	case !frozen && c.frozen:
		c.offset -= kunci.SystemClock().Now()
	}
	c.frozen = frozen
}
