// Package links keeps the connections to one cluster, and carries each request to the leader.
//
// A [Pool] has a link for each address. A link keeps one conn open. A [Round] has the tries of one
// request, and each try is a call on one link. The pool's mutex guards all four, and is never held
// during I/O. The package knows nothing about what an answer means for a lock.
package links

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

// A Config says where the nodes are, and how to reach them.
type Config struct {
	Addresses []string             // each host:port, all different
	TLS       *TLS                 // nil for plain TCP
	Token     *AccessToken         // never nil
	Now       func() time.Duration // the clock of leases, for [Reply.SentAt]
	Ended     func(*wire.Answer)   // gets each L line; it must not block
	NewLeader func()               // is called when a new leader is announced, and when it begins to serve

	Cluster   string                        // the only cluster that may answer; empty for any at the given addresses
	OtherCell func(cluster, address string) // gets a given address that belongs to another cell of the federation

	// These two may be nil, and are called without the pool's mutex.
	Connected  func()                    // is called when a link has a new connection
	SkipsRetry func(address string) bool // reports whether only a call should connect to the address for now

	BestEffort bool // acquires may go to a cluster without a quorum
	Discover   bool // connect to the members that nodes list
}

// A Pool has a client's connections to one cluster. It is safe for concurrent use.
type Pool struct {
	config  Config
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
	settled signal    // a link came up or failed
	spare   sync.Pool // closed rounds, with their channels and timers

	mu         sync.Mutex
	links      []*link  // those of the given addresses, then the learned ones
	members    []string // the newest list of the members' addresses
	turn       uint
	cluster    string
	federation string // empty unless the cluster is a cell
	leader     string // its address, where it is known
	late       int    // answers of the leader that were late in a row

	outcomes   outcomes
	majority   outcome       // the last one that most given addresses had
	newOutcome chan struct{} // closed and replaced when one of them is noted

	soonerUntil time.Time // see ReconnectSooner

	announced wire.Announcement // the one with the largest term
	newLeader chan struct{}     // closed and replaced before each call of Config.NewLeader
}

// NewPool returns a pool without connections. [Pool.Connect] makes them.
func NewPool(config Config) *Pool {
	p := &Pool{config: config, cluster: config.Cluster, settled: newSignal()}
	p.newLeader, p.newOutcome = make(chan struct{}), make(chan struct{})
	for _, address := range config.Addresses {
		p.outcomes = append(p.outcomes, outcome{address: address})
	}
	// A second connection to a single node outlives the first.
	if len(config.Addresses) == 1 {
		p.config.Addresses = []string{config.Addresses[0], config.Addresses[0]}
	}
	p.ctx, p.stop = context.WithCancel(context.Background())
	return p
}

// Connect starts the links, and returns when one is up or each has failed. It is called once.
func (p *Pool) Connect(ctx context.Context) error {
	p.mu.Lock()
	for _, address := range p.config.Addresses {
		p.add(address, given)
	}
	p.mu.Unlock()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-p.settled:
			if settled, err := p.connected(); settled {
				return err
			}
		}
	}
}

func (p *Pool) connected() (settled bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var failures failures
	for _, l := range p.links {
		if l.wasUp {
			return true, nil
		}
		if l.err != nil && l.origin == given {
			failures = append(failures, l.err)
		}
	}
	return len(failures) == len(p.config.Addresses), failures
}

// Close ends all connections, and returns when their goroutines have ended. No round may be in use.
func (p *Pool) Close() {
	p.stop()
	p.running.Wait()
}

// ReconnectSooner has the broken links tried more than once a second, for longer than one try of a request can take.
func (p *Pool) ReconnectSooner() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.soonerUntil = time.Now().Add(connectWithin + welcomeWithin + time.Second)
}

// Len returns the number of links that a request may try, or 1 if there is none.
func (p *Pool) Len() (count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.links {
		if l.counts() {
			count++
		}
	}
	return max(count, 1)
}

// Cluster returns the id of the cluster that sent the last welcome.
func (p *Pool) Cluster() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cluster
}

func (p *Pool) spawn(f func()) {
	p.running.Add(1)
	go func() {
		defer p.running.Done()
		f()
	}()
}

// The callers of the following methods hold p.mu.

func (p *Pool) add(address string, from origin) *link {
	l := &link{pool: p, address: address, origin: from, health: connecting, wanted: newSignal()}
	l.ctx, l.stop = context.WithCancel(p.ctx)
	p.links = append(p.links, l)
	p.spawn(l.run)
	return l
}

// pick returns the best link that wasn't tried, or nil: the leader's, then the working ones in turn,
// and a broken one only when there is no other.
func (p *Pool) pick(tried []*link) *link {
	p.hurryIfAllDown()
	best := make([]*link, 0, 8)
	for _, l := range p.links {
		switch {
		case !l.counts() || slices.Contains(tried, l):
		case len(best) == 0 || p.prefers(l, best[0]):
			best = append(best[:0], l)
		case !p.prefers(best[0], l):
			best = append(best, l)
		}
	}
	if len(best) == 0 {
		return nil
	}
	p.turn++
	return best[p.turn%uint(len(best))]
}

func (p *Pool) anyIsUp() bool {
	return slices.ContainsFunc(p.links, func(l *link) bool { return l.health == up })
}

func (p *Pool) anyIsConnected() bool {
	return slices.ContainsFunc(p.links, func(l *link) bool { return l.conn != nil })
}

func (p *Pool) prefers(a, b *link) bool {
	if a.health != b.health {
		return a.health < b.health
	}
	if a.node() == p.leader || b.node() == p.leader {
		return b.node() != p.leader
	}
	return p.hasOldTerm(b) && !p.hasOldTerm(a)
}

// follow returns a link to the leader that a redirect named, or nil if that address was tried.
func (p *Pool) follow(leader string, tried []*link) *link {
	var best *link
	for _, l := range p.links {
		switch {
		case l.address != leader && l.node() != leader:
		case slices.Contains(tried, l):
			return nil
		case best == nil || l.health < best.health:
			best = l
		}
	}
	if best != nil {
		return best
	}
	if p.isFull() {
		oldest := p.links[len(p.config.Addresses)]
		p.drop(func(l *link) bool { return l == oldest })
	}
	return p.add(leader, redirected)
}

// welcomed refuses a node of another cluster while one of this cluster is connected, because its
// locks are other locks. Only a given address can lead the client to another cluster.
func (p *Pool) welcomed(from origin, welcome *wire.Answer) error {
	if welcome.Cluster == "" {
		return errors.New("the node belongs to no cluster yet")
	}
	if p.cluster != "" && p.cluster != welcome.Cluster {
		mayLeave := from == given && p.config.Cluster == ""
		if mayLeave && p.federation != "" && p.federation == welcome.Federation {
			return errOtherCell
		}
		if !mayLeave || p.anyIsConnected() {
			return fmt.Errorf("it belongs to cluster %s, the others to %s", welcome.Cluster, p.cluster)
		}
		p.leader, p.members, p.announced = "", nil, wire.Announcement{}
		p.drop(func(l *link) bool { return l.origin != given })
	}
	p.cluster, p.federation = welcome.Cluster, welcome.Federation
	if welcome.Leader != "" && !p.followsAnnouncement() {
		p.leader = welcome.Leader
	}
	return nil
}

// answered notes what an answer on that link says about the leader.
func (p *Pool) answered(l *link, answer *wire.Answer) {
	switch address := l.node(); {
	case p.isBehind(l) && p.followsAnnouncement():
		// A former leader that wakes up must not attract requests again.
	case answer.Result == wire.Moved:
		p.leader, p.late = answer.Leader, 0
	case answer.Redirect != nil:
		// A node that is cut off from its leader redirects too, perhaps from an old table.
		p.leadsNoMore(address)
	case !answer.Passing():
		p.leader, p.late = address, 0
	case answer.Code == "no_leader" || answer.Code == "no_quorum":
		p.leadsNoMore(address)
	}
}

func (p *Pool) leadsNoMore(address string) {
	if p.leader == address {
		p.leader, p.late = "", 0
	}
}

// wasLate notes a late answer. After two in a row, a node no longer counts as the leader.
func (p *Pool) wasLate(address string) {
	if p.leader != address {
		return
	}
	if p.late++; p.late >= 2 {
		p.leadsNoMore(address)
	}
}

// A signal wakes one goroutine. Raising it never blocks, and is remembered until it is received.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// failures are the errors of several links, shown in one line.
type failures []error

func (f failures) Unwrap() []error { return f }

func (f failures) Error() string {
	texts := make([]string, len(f))
	for i, err := range f {
		texts[i] = err.Error()
	}
	return strings.Join(slices.Compact(texts), "; ")
}
