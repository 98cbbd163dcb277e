// This file compares the clusters of the given addresses, before the client takes one as its own. Unrelated clusters
// grant the same lock twice. If each client took the cluster that answers first, two clients with the same addresses
// could take different ones.

package links

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

// comparedWithin is how long a welcome waits for the outcomes of the other given addresses.
const comparedWithin = 500 * time.Millisecond

var errTwoClusters = errors.New("the endpoints belong to two clusters, which can grant the same lock")

// An outcome says how the latest try to connect to a given address has ended.
type outcome struct {
	address    string
	known      bool   // a try has ended, and its connection hasn't broken since
	cluster    string // empty unless a welcome has named one
	federation string
}

// outcomeOf takes nil for a try that got no welcome.
func outcomeOf(address string, welcome *wire.Answer) outcome {
	if welcome == nil || welcome.Cluster == "" {
		return outcome{address: address, known: true}
	}
	return outcome{address, true, welcome.Cluster, welcome.Federation}
}

// isRelated reports whether the other names the same cluster, or a cell of the same federation.
func (o outcome) isRelated(other outcome) bool {
	return o.cluster == other.cluster || o.federation != "" && o.federation == other.federation
}

// outcomes has one element for each distinct given address.
type outcomes []outcome

func (all outcomes) hasMajority(own outcome) bool {
	related := 0
	for _, other := range all {
		if own.isRelated(other) {
			related++
		}
	}
	return 2*related > len(all)
}

func (all outcomes) areSettled(own outcome) bool {
	return all.hasMajority(own) || !slices.ContainsFunc(all, func(o outcome) bool { return !o.known })
}

// objection returns why the client can't take the cluster of own, or nil. The last cluster of most addresses objects
// also while its nodes are down.
func (all outcomes) objection(own, majority outcome) error {
	others := append(slices.Clip(all), majority)
	i := slices.IndexFunc(others, func(o outcome) bool { return o.cluster != "" && !own.isRelated(o) })
	if i < 0 || all.hasMajority(own) {
		return nil
	}
	return fmt.Errorf("%w: %s is in cluster %s, and %s in cluster %s; give only the nodes of one cluster",
		errTwoClusters, own.address, own.cluster, others[i].address, others[i].cluster)
}

// explain adds to a failure that no cluster can be taken, which a dead address must not hide.
func (all outcomes) explain(err error, majority outcome) error {
	var objection error
	for _, o := range all {
		if o.cluster == "" {
			continue
		}
		if objection = all.objection(o, majority); objection == nil {
			break
		}
	}
	if objection == nil || errors.Is(err, errTwoClusters) {
		return err
	}
	return failures{err, objection}
}

// The callers of the following methods hold the mutex.

// note ignores an address that wasn't given.
func (p *Pool) note(latest outcome) {
	if i := slices.IndexFunc(p.outcomes, func(o outcome) bool { return o.address == latest.address }); i >= 0 {
		p.outcomes[i] = latest
		if latest.cluster != "" && p.outcomes.hasMajority(latest) {
			p.majority, p.majority.address = latest, "until now most endpoints"
		}
		close(p.newOutcome)
		p.newOutcome = make(chan struct{})
	}
}

// wouldTake reports whether a given address would decide which cluster the client uses.
func (p *Pool) wouldTake(own outcome) bool {
	if own.cluster == "" || p.config.Cluster != "" {
		return false
	}
	return p.cluster == "" || !p.anyIsConnected() && !own.isRelated(outcome{cluster: p.cluster, federation: p.federation})
}

// hurryUnknown has the broken links connect now, because they may rest for longer than a welcome waits.
func (p *Pool) hurryUnknown() {
	for _, l := range p.links {
		if l.health == down && l.conn == nil && slices.Contains(p.outcomes, outcome{address: l.address}) {
			l.hurried = true
			l.wanted.raise()
		}
	}
}

// compare waits for the other given addresses, and returns why the client can't take the cluster of own, or nil.
// It releases the mutex while it waits.
func (p *Pool) compare(ctx context.Context, own outcome) error {
	p.hurryUnknown()
	waiting, stop := context.WithTimeout(ctx, comparedWithin)
	defer stop()
	for !p.outcomes.areSettled(own) && waiting.Err() == nil {
		newOutcome := p.newOutcome
		p.mu.Unlock()
		select {
		case <-newOutcome:
		case <-waiting.Done():
		}
		p.mu.Lock()
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return p.outcomes.objection(own, p.majority)
}
