// This file injects faults into leases, answers, connections and leadership.

package kuncitest

import (
	"cmp"
	"net/http"
	"time"

	kunci "kunci.example/kunci-client"
)

// Lose lets the lease of a lock expire now, and returns when the lock's context has ended.
func (s *Server) Lose(lock *kunci.Lock) {
	s.t.Helper()
	s.LoseAs(lock, kunci.ReasonExpired)
}

// LoseAs is like [Server.Lose] with [kunci.ReasonExpired], [kunci.ReasonForced] or [kunci.ReasonAbandoned].
func (s *Server) LoseAs(lock *kunci.Lock, how kunci.Reason) {
	s.t.Helper()
	if lock.State() == kunci.Lost {
		s.t.Fatalf("kuncitest: expected a lock that is held: %v", lock.Check())
	}
	s.post("lose", fields{"resource": lock.Resource(), "how": how, "fencingToken": lock.GrantToken()})
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-lock.Context().Done():
		lock.State() // returns when the context of a body has ended too
	case <-timer.C:
		s.t.Fatalf("kuncitest: the %v didn't learn of its loss in %v; with cut or silent links, use LoseResource",
			lock, limit)
	}
}

// LoseResource ends the oldest lease of a resource, which must have one. It doesn't wait until the
// holder knows.
func (s *Server) LoseResource(resource string, how kunci.Reason) {
	s.t.Helper()
	s.post("lose", fields{"resource": resource, "how": how})
}

// Hold gives a free resource to the owner "other" for an hour, and returns the fencing token.
func (s *Server) Hold(resource string) uint64 {
	s.t.Helper()
	return s.HoldAs(resource, "other", time.Hour)
}

// HoldAs is like [Server.Hold] with another owner and TTL. Nothing renews the lease.
func (s *Server) HoldAs(resource, owner string, ttl time.Duration) uint64 {
	s.t.Helper()
	var grant struct{ FencingToken uint64 }
	s.mustCall(http.MethodPost, "hold", fields{"resource": resource, "owner": owner, "ttlMs": ttl.Milliseconds()}, &grant)
	return grant.FencingToken
}

// Release releases a lease of [Server.Hold].
func (s *Server) Release(resource string) {
	s.t.Helper()
	s.post("hold", fields{"release": resource})
}

// An Op is a type of request.
type Op string

// The requests about locks.
const (
	Acquire  Op = "acquire"
	Renew    Op = "renew"
	Release  Op = "release"
	Transfer Op = "transfer"
	Cancel   Op = "cancel"
	Status   Op = "status"
)

// Next chooses the requests that get a fault.
type Next struct {
	Op       Op
	Resource string // by default any
	Count    int    // by default 1
}

// DropAnswers applies the requests, and never answers them.
func (s *Server) DropAnswers(next Next) {
	s.t.Helper()
	s.answers(next, fields{"do": "drop"})
}

// DelayAnswers applies the requests, and answers them after d of real time.
func (s *Server) DelayAnswers(next Next, d time.Duration) {
	s.t.Helper()
	s.answers(next, fields{"do": "delay", "ms": d.Milliseconds()})
}

// RefuseAnswers makes the requests fail with a code such as "no_leader" or "forbidden", and doesn't apply them. To test
// a held resource or an ended lease, use [Server.Hold] or [Server.Lose].
func (s *Server) RefuseAnswers(next Next, code string) {
	s.t.Helper()
	s.answers(next, fields{"do": "refuse", "code": code})
}

func (s *Server) answers(next Next, body fields) {
	s.t.Helper()
	body["op"], body["count"] = next.Op, cmp.Or(next.Count, 1)
	if next.Resource != "" {
		body["resource"] = next.Resource
	}
	s.post("answers", body)
}

// CutLinks breaks all open connections once. New ones work.
func (s *Server) CutLinks() {
	s.t.Helper()
	s.post("links", fields{"do": "cut"})
}

// SilenceLinks holds back the bytes of all connections, as a partition does, until [Server.RestoreLinks].
func (s *Server) SilenceLinks() {
	s.t.Helper()
	s.post("links", fields{"do": "silent"})
}

// RestoreLinks ends [Server.SilenceLinks].
func (s *Server) RestoreLinks() {
	s.t.Helper()
	s.post("links", fields{"do": "back"})
}

// NoLeader makes the node refuse requests for d of real time, as during an election. It returns at once.
func (s *Server) NoLeader(d time.Duration) {
	s.t.Helper()
	s.post("leader", fields{"do": "none", "ms": d.Milliseconds()})
}

// RestoreLeader ends [Server.NoLeader] early.
func (s *Server) RestoreLeader() {
	s.t.Helper()
	s.post("leader", fields{"do": "back"})
}

// Reset ends all leases, waits and faults, unfreezes the clocks, and empties the journal. Clients stay
// connected, and fencing tokens keep growing.
func (s *Server) Reset() {
	s.t.Helper()
	s.clock.setFrozen(false)
	s.post("reset", fields{})
}

// A Journal has the requests about locks that the server has received.
type Journal struct {
	Entries []Entry // the oldest first
	Omitted int     // how many others the server had no room for
}

// An Entry is one request and its answer, as lines of the native protocol.
type Entry struct {
	Op       Op
	Resource string
	Request  string
	Answer   string // also if it was dropped; empty while there is none
	Fault    string // "drop", "delay", "refuse", or empty
}

// Journal returns the requests since the start or the last [Server.Reset].
func (s *Server) Journal() (journal Journal) {
	s.t.Helper()
	s.mustCall(http.MethodGet, "journal", nil, &journal)
	return journal
}
