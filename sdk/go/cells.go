// This file keeps the cells that a client knows, and the routes to them. A lone cluster is one cell without routes.

package kunci

import (
	"slices"
	"sync"
	"sync/atomic"

	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/routes"
	"kunci.example/kunci-client/internal/wire"
)

// cellsMax bounds the cells that aren't replaced. A federation has at most 64.
const cellsMax = 256

// A cell is a client's state for one cluster. Cells share no queue or limit, so a dead one delays no other.
type cell struct {
	*Client
	pool    *links.Pool
	keeper  *keeper
	waiting chan struct{} // has an element for each acquire that may wait at the cluster

	name string // empty until a redirect has named it; guarded by cells.mu
	// replaced says that another cluster has taken its place. It then connects only for a call, such as a renewal.
	replaced atomic.Bool
}

func newCell(client *Client, config links.Config) *cell {
	c := &cell{Client: client, waiting: make(chan struct{}, waitingMax)}
	c.keeper = newKeeper(c)
	config.Ended, config.NewLeader = c.keeper.ended, c.keeper.hurry
	config.Connected = func() { c.cells.connected() }
	config.SkipsRetry = func(address string) bool { return c.cells.skipsRetry(c, address) }
	c.pool = links.NewPool(config)
	return c
}

func (c *cell) stop() {
	c.keeper.stop()
	c.pool.Close()
}

type cells struct {
	home   *cell // the first that an endpoint has reached
	config links.Config
	known  atomic.Pointer[[]*cell] // the home cell first; it only grows, under mu

	mu     sync.Mutex
	routes routes.Table[*cell]
}

func newCells(client *Client, config links.Config) *cells {
	cs := &cells{config: config, routes: routes.Table[*cell]{}}
	config.OtherCell = cs.addEndpoint
	cs.home = newCell(client, config)
	cs.known.Store(&[]*cell{cs.home})
	return cs
}

func (cs *cells) all() []*cell { return *cs.known.Load() }

// find returns the cell to ask about a resource, and whether a route leads there.
func (cs *cells) find(resource string) (_ *cell, routed bool) {
	if len(cs.all()) == 1 {
		return cs.home, false
	}
	cs.mu.Lock()
	owner := cs.routes.Find(resource)
	cs.mu.Unlock()
	if owner != nil && !owner.replaced.Load() {
		return owner, true
	}
	return cs.best(nil), false
}

// best returns the home cell, unless another is better connected. It returns nil if all are left out.
func (cs *cells) best(leftOut []*cell) (best *cell) {
	bestRank := 0
	for _, c := range cs.all() {
		if c.replaced.Load() || slices.Contains(leftOut, c) {
			continue
		}
		if rank := c.pool.Rank(); rank == 0 {
			return c
		} else if best == nil || rank < bestRank {
			best, bestRank = c, rank
		}
	}
	return best
}

// learn returns the cell that a redirect names, or nil if there is no room for it.
func (cs *cells) learn(resource string, to *wire.Redirect) *cell {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	owner := cs.open(to.Cluster, func(p *links.Pool) { p.Refresh(to.Addresses) })
	if owner != nil {
		owner.name = to.Name
		cs.routes.Learn(resource, to.First, to.Last, owner)
	}
	return owner
}

func (cs *cells) forget(resource string, c *cell) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.routes.Forget(resource, c)
}

func (cs *cells) addEndpoint(cluster, address string) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.open(cluster, func(p *links.Pool) { p.AddEndpoint(address) })
}

// open finds or adds a cell. A new one gets its addresses before others can see it. The caller holds the mutex.
func (cs *cells) open(cluster string, addAddresses func(*links.Pool)) *cell {
	known := cs.all()
	i := slices.IndexFunc(known, func(c *cell) bool { return c.pool.Cluster() == cluster })
	if i < 0 {
		current := slices.DeleteFunc(slices.Clone(known), func(c *cell) bool { return c.replaced.Load() })
		if i = len(known); len(current) >= cellsMax {
			return nil
		}
		config := cs.config
		config.Cluster, config.Addresses = cluster, nil
		known = append(known, newCell(cs.home.Client, config))
	}
	addAddresses(known[i].pool)
	cs.known.Store(&known)
	return known[i]
}

// connected looks for the cells that a new connection shows to be replaced, or to be back.
func (cs *cells) connected() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.all()[1:] {
		cs.updateReplaced(c)
	}
}

// skipsRetry reports whether a cell should leave an address alone until a call needs it. The home cell is never given
// up, because its endpoints are how the client finds the next restored cluster.
func (cs *cells) skipsRetry(c *cell, address string) bool {
	if c == cs.home {
		return slices.ContainsFunc(cs.all()[1:], func(other *cell) bool { return other.pool.IsConnectedAt(address) })
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.updateReplaced(c)
	return c.replaced.Load()
}

// updateReplaced takes only connections as proof, because a node that lags may still redirect to the old cluster. The
// caller holds the mutex.
func (cs *cells) updateReplaced(c *cell) {
	c.replaced.Store(!c.pool.IsConnected() && (c.replaced.Load() || slices.ContainsFunc(cs.all(), c.hasLostPlaceTo)))
}

// hasLostPlaceTo reports whether the other cell is connected under this one's name. While a name is unknown, an address
// decides.
func (c *cell) hasLostPlaceTo(other *cell) bool {
	if other == c || !other.pool.IsConnected() {
		return false
	}
	if c.name != "" && other.name != "" {
		return c.name == other.name
	}
	return other.pool.IsConnectedAtAnyOf(c.pool)
}

func (cs *cells) wake() {
	for _, c := range cs.all() {
		c.keeper.wake()
	}
}

// endUnusedSessions ends the sessions without a lock, and waits for the answers.
func (cs *cells) endUnusedSessions() {
	var answers []<-chan struct{}
	for _, c := range cs.all() {
		answers = append(answers, c.keeper.endUnusedSessions()...)
	}
	for _, answered := range answers {
		<-answered
	}
}

// stop is called when no lock is left, and none can come.
func (cs *cells) stop() {
	cs.endUnusedSessions()
	// Until it has stopped, the home cell's endpoints may add others.
	cs.home.stop()
	for _, c := range cs.all()[1:] {
		c.stop()
	}
}
