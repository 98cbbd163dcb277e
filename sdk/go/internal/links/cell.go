// This file has what a pool needs when its cluster is one cell of a federation.

package links

import (
	"errors"
	"slices"
)

var errOtherCell = errors.New("it belongs to another cell")

// IsCell reports whether the last welcome has named a federation.
func (p *Pool) IsCell() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.federation != ""
}

// Rank orders pools from the best to the worst: connected, not connected, and without an address of its own cell.
func (p *Pool) Rank() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.anyIsUp():
		return 0
	case slices.ContainsFunc(p.links, (*link).counts):
		return 1
	default:
		return 2
	}
}

// IsConnected reports whether any link has a connection.
func (p *Pool) IsConnected() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.anyIsConnected()
}

// IsConnectedAt reports whether a link to the address has a connection.
func (p *Pool) IsConnectedAt(address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.links, func(l *link) bool { return l.conn != nil && l.address == address })
}

// IsConnectedAtAnyOf reports whether the pool has a connection to an address of the other pool.
func (p *Pool) IsConnectedAtAnyOf(other *Pool) bool {
	other.mu.Lock()
	links := slices.Clone(other.links)
	other.mu.Unlock()
	return slices.ContainsFunc(links, func(l *link) bool { return p.IsConnectedAt(l.address) })
}

// AddEndpoint connects to an address that the program has given.
func (p *Pool) AddEndpoint(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.include(address, given)
}

// Refresh connects to the addresses of a redirect, and drops those of earlier ones that aren't connected.
func (p *Pool) Refresh(addresses []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	addresses = addresses[:min(len(addresses), learnedMax)]
	p.drop(func(l *link) bool {
		return l.origin == routed && l.conn == nil && !slices.Contains(addresses, l.address)
	})
	for _, address := range addresses {
		p.include(address, routed)
	}
}

// include is called with the mutex held.
func (p *Pool) include(address string, from origin) {
	if i := slices.IndexFunc(p.links, func(l *link) bool { return l.address == address }); i < 0 {
		p.add(address, from)
	} else if p.links[i].origin != given {
		p.links[i].origin = from
	}
}
