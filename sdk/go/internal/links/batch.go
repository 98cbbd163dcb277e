// This file lets one goroutine wait for the first tries of many rounds.

package links

import "time"

// A Batch has rounds that were started together. One goroutine at a time may use it.
type Batch struct {
	pool   *Pool
	news   signal
	rounds []*Round // nil in place of each one that was handed out
	left   int      // how many weren't handed out
	heard  []int    // the indexes of the rounds with news, under the pool's mutex
}

// NewBatch returns a batch without rounds.
func (p *Pool) NewBatch() *Batch { return &Batch{pool: p, news: newSignal()} }

// Add puts a round that was just started into the batch. The caller must not use it until [Batch.Collect] hands it out.
func (b *Batch) Add(r *Round) {
	b.pool.mu.Lock()
	defer b.pool.mu.Unlock()
	r.batch, r.index = b, len(b.rounds)
	b.rounds, b.left = append(b.rounds, r), b.left+1
	if c := r.current; c == nil || c.finished || c.overtaken || c.err != nil {
		r.notify()
	}
}

// Collect hands each round out once, with its index: as soon as there is news of its try, and at the latest after the
// limit. If isDecided is set, [Round.Decision] has the reply, and otherwise [Round.Try] goes on with the try.
func (b *Batch) Collect(limit time.Duration, take func(index int, isDecided bool)) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	var heard []int
	var decided []bool
	for b.left > 0 {
		isOver := false
		select {
		case <-b.news:
		case <-timer.C:
			isOver = true
		}
		b.pool.mu.Lock()
		if isOver {
			for _, r := range b.rounds {
				if r != nil {
					r.notify()
				}
			}
		}
		heard, b.heard, decided = b.heard, heard[:0], decided[:0]
		for _, index := range heard {
			c := b.rounds[index].current
			decided = append(decided, c != nil && c.decided() && c.answer.Redirect == nil)
			b.rounds[index] = nil
		}
		b.pool.mu.Unlock()
		b.left -= len(heard)
		for i, index := range heard {
			take(index, decided[i])
		}
	}
}

// notify wakes the goroutine that waits for the round. The caller holds the mutex.
func (r *Round) notify() {
	r.news.raise()
	if b := r.batch; b != nil {
		r.batch, b.heard = nil, append(b.heard, r.index)
		b.news.raise()
	}
}
