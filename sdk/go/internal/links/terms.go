// This file follows the leaders that nodes announce, so that no request waits for a leader that was replaced.

package links

import (
	"fmt"
	"slices"

	"kunci.example/kunci-client/internal/wire"
)

// announce takes the announcement that a connection has received, and reports whether it was news.
func (p *Pool) announce(from *conn, next wire.Announcement) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if next.Term == 0 || from.link.conn != from || from.welcome == nil || from.welcome.Cluster != p.cluster {
		return false
	}
	from.announced = next
	last := p.announced
	// A term counts only while a connection has it, because a restored cluster has smaller ones.
	isOld := slices.ContainsFunc(p.links, func(l *link) bool { return l.term() > next.Term })
	if isOld || next.Term == last.Term && (last.Here || !next.Here) {
		return false
	}
	p.announced, p.leader, p.late = next, next.Leader, 0
	// The first term shows no change: the other connections are just about to announce it too.
	isChange := last.Term != 0 && last.Term < next.Term
	for _, l := range p.links {
		if p.hasOldTerm(l) || isChange && p.isBehind(l) || l.conn == nil && (next.Here || p.isBehind(l)) {
			l.overtake()
		}
	}
	close(p.newLeader)
	p.newLeader = make(chan struct{})
	return true
}

// The callers of the following methods hold the mutex.

// followsAnnouncement reports whether the leader of the largest term has neither failed nor named another.
func (p *Pool) followsAnnouncement() bool { return p.leader != "" && p.leader == p.announced.Leader }

// isBehind reports whether the link's node neither has announced the largest term nor leads in it.
func (p *Pool) isBehind(l *link) bool {
	return l.term() < p.announced.Term && l.node() != p.announced.Leader
}

// hasOldTerm reports whether the link is behind, and not because its node has announced no term, as one that knows no
// leader does.
func (p *Pool) hasOldTerm(l *link) bool { return l.term() > 0 && p.isBehind(l) }

func (l *link) term() uint64 {
	if l.conn == nil {
		return 0
	}
	return l.conn.announced.Term
}

// node returns the address by which the cluster names the link's node. Only a leader says if it is another.
func (l *link) node() string {
	if l.conn == nil {
		return l.address
	}
	return l.conn.node()
}

func (c *conn) node() string {
	if c.announced.Here {
		return c.announced.Leader
	}
	return c.link.address
}

// overtake sends the link's callers to the new leader. The link counts as down until its node says anything.
func (l *link) overtake() {
	err := fmt.Errorf("no answer from %s before a new leader was announced", l.address)
	for l.queue.first != nil {
		l.queue.first.overtaken = true
		l.queue.first.finish(nil, err)
	}
	if l.conn == nil {
		return
	}
	l.health = down
	l.conn.ping(goneAfter)
	for _, call := range l.conn.unanswered {
		call.err, call.overtaken = err, true
		call.round.notify()
	}
}
