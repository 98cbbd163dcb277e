// This file adds and drops the links to addresses that the client learns from the cluster.

package links

import (
	"slices"
	"time"
)

// learnedMax bounds the addresses that are learned from redirects and lists. A cluster has fewer members.
const learnedMax = 16

// An origin says how the client came to know an address.
type origin int

const (
	given      origin = iota // by the program
	redirected               // as the leader's
	listed                   // as a member's
	routed                   // from another cell's redirect
)

// learn takes the list of members that a connection has received.
func (p *Pool) learn(from *conn, members []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.config.Discover && from.welcome != nil && from.welcome.Cluster == p.cluster {
		p.members = members
		p.matchMembers()
	}
}

// The callers of the following methods hold the mutex.

// counts reports whether requests may try the link. A listed address may be unreachable from this
// machine, so no request waits for it, unless its node has only refused a token that is replaced.
func (l *link) counts() bool {
	return l.origin != listed && !l.ofOtherCell || l.health == up || l.hasNewToken
}

// matchMembers drops the former members that aren't connected, and adds the new ones.
func (p *Pool) matchMembers() {
	if p.ctx.Err() != nil {
		return
	}
	p.drop(func(l *link) bool {
		return l.origin == listed && l.conn == nil && !slices.Contains(p.members, l.address)
	})
	for _, address := range p.members {
		known := slices.IndexFunc(p.links, func(l *link) bool { return l.address == address })
		switch {
		case known < 0 && !p.isFull():
			p.add(address, listed)
		case known >= 0 && p.links[known].origin == redirected:
			p.links[known].origin = listed
		}
	}
}

func (p *Pool) isFull() bool { return len(p.links) >= len(p.config.Addresses)+learnedMax }

func (p *Pool) drop(unwanted func(*link) bool) {
	p.links = slices.DeleteFunc(p.links, func(l *link) bool {
		if !unwanted(l) {
			return false
		}
		l.stop()
		return true
	})
}

// hurryIfAllDown has the listed links connect now, if no link is up. The other links do so when a
// request tries them.
func (p *Pool) hurryIfAllDown() {
	if p.anyIsUp() {
		return
	}
	for _, l := range p.links {
		if l.origin == listed && l.health == down && l.conn == nil && !time.Now().Before(l.notBefore) {
			l.hurried = true
			l.wanted.raise()
		}
	}
}
