// This file holds, acquires and releases locks, and times that.

package main

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	kunci "kunci.example/kunci-client"
)

const (
	clientCount = 8
	// Probes are locks that are renewed so often that each move meets a renewal.
	probeCount = 32
	probeEvery = 100 * time.Millisecond
	// sampleCount is how many of the other held locks have their renewals timed.
	sampleCount = 128
	// tick is how often calls are started and renewals are looked for.
	tick = 10 * time.Millisecond
	// callsAtOnce limits the acquires and releases of the held locks.
	callsAtOnce   = 1_024
	failuresShown = 5
)

// A maximum is the longest duration that was recorded, in ms.
type maximum struct{ atomic.Int64 }

func (m *maximum) record(d time.Duration) {
	for old := m.Load(); old < d.Milliseconds() && !m.CompareAndSwap(old, d.Milliseconds()); {
		old = m.Load()
	}
}

type workload struct {
	clients      []*kunci.Client
	held, probes []*kunci.Lock
	isOver       atomic.Bool
	cycles       sync.WaitGroup
	lost, failed atomic.Int64

	// The figures of the current step.
	since            time.Time
	acquire, renewal maximum
	acquired         atomic.Int64
}

// startLoad returns once all locks are held.
func startLoad(address string) (*workload, error) {
	w := &workload{}
	hooks := kunci.Observe(kunci.Hooks{Loss: func(context.Context, string, kunci.Reason) { w.lost.Add(1) }})
	for range clientCount {
		client, err := kunci.ConnectWith(context.Background(), kunci.Config{Endpoints: []string{address}}, kunci.Sessions(*hasSessions), hooks)
		if err != nil {
			return nil, err
		}
		w.clients = append(w.clients, client)
	}
	w.cycles.Add(1)
	go w.cycle()
	w.held, w.probes = w.hold("held", int(*heldCount), *ttl/3), w.hold("probe", probeCount, probeEvery)
	if w.failed.Load() > 0 {
		return nil, fmt.Errorf("%d calls failed before any move: use an idle machine", w.failed.Load())
	}
	go w.timeRenewals(w.held, *ttl/3)
	go w.timeRenewals(w.probes, probeEvery)
	return w, nil
}

// hold takes its locks over one interval, so that their renewals are spread evenly.
func (w *workload) hold(kind string, count int, every time.Duration) []*kunci.Lock {
	locks, began := make([]*kunci.Lock, count), time.Now()
	inParallel(count, func(number int) {
		time.Sleep(time.Until(began.Add((every * time.Duration(number) / time.Duration(count)).Truncate(tick))))
		name := fmt.Sprintf("bench/%s-%d", kind, number)
		lock, err := w.clients[number%clientCount].TryAcquire(context.Background(), name, kunci.TTL(*ttl), kunci.RenewEvery(every))
		w.record(err)
		locks[number] = lock
	})
	return locks
}

// cycle starts acquires of new names at fixed times, however many are still under way, and counts each from its time.
func (w *workload) cycle() {
	defer w.cycles.Done()
	for began, number := time.Now(), 0; *rate > 0 && !w.isOver.Load(); number++ {
		ticks := time.Duration(number) * time.Second / time.Duration(*rate) / tick
		due := began.Add(ticks * tick)
		time.Sleep(time.Until(due))
		w.cycles.Add(1)
		go func() {
			defer w.cycles.Done()
			lock, err := w.clients[ticks%clientCount].TryAcquire(context.Background(), fmt.Sprint("bench/", number), kunci.TTL(*ttl))
			w.acquire.record(time.Since(due))
			if err == nil {
				w.acquired.Add(1)
				err = lock.Release()
			}
			w.record(err)
		}()
	}
}

// timeRenewals watches the age of some locks: the time since their last answered renewal was sent. When it falls, it is that
// renewal's duration. What it exceeds the interval by also covers renewals that were sent again.
func (w *workload) timeRenewals(locks []*kunci.Lock, every time.Duration) {
	// The library subtracts this from the remaining time of a lease.
	margin := *ttl/100 + 20*time.Millisecond
	ages := make([]time.Duration, min(len(locks), sampleCount))
	for ; !w.isOver.Load(); time.Sleep(tick) {
		for at, before := range ages {
			ages[at] = *ttl - margin - locks[at*len(locks)/len(ages)].Remaining()
			if ages[at] < before {
				w.renewal.record(ages[at])
			}
			w.renewal.record(ages[at] - every)
		}
	}
}

// takeFigures returns the columns of the current step, and begins the next.
func (w *workload) takeFigures() string {
	perSecond := float64(w.acquired.Swap(0)) / time.Since(w.since).Seconds()
	w.since = time.Now()
	return fmt.Sprintf("%d | %d | %.0f | %d", w.acquire.Swap(0), w.renewal.Swap(0), perSecond, w.lost.Load())
}

// finish releases all locks, which fails for a lease that its cell no longer has.
func (w *workload) finish() {
	w.isOver.Store(true)
	w.cycles.Wait()
	all := append(w.held, w.probes...)
	inParallel(len(all), func(number int) { w.record(all[number].Release()) })
	for _, client := range w.clients {
		w.record(client.Close())
	}
}

func (w *workload) record(err error) {
	if err != nil && w.failed.Add(1) <= failuresShown {
		fmt.Fprintln(os.Stderr, err)
	}
}

func inParallel(count int, call func(number int)) {
	var lanes sync.WaitGroup
	for lane := range callsAtOnce {
		lanes.Add(1)
		go func() {
			defer lanes.Done()
			for number := lane; number < count; number += callsAtOnce {
				call(number)
			}
		}()
	}
	lanes.Wait()
}
