// Several locks at once: all or none.

package kunci

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
)

// A LockSet is several locks that were acquired together. It is safe for concurrent use.
type LockSet struct {
	locks  []*Lock
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// AcquireAll waits for the locks on all resources. It takes them in the order of their names, so that
// two callers never wait for each other. A name that is given twice counts once. [Wait] is the limit
// for all of them together, and [RequestID] is refused.
//
// The error is that of the first lock that wasn't acquired, or [ErrLost] if one was lost during the
// wait for the others. AcquireAll then releases those that it has, the last first.
func (c *Client) AcquireAll(ctx context.Context, resources []string, opts ...Option) (*LockSet, error) {
	plans, err := c.planAll(resources, opts)
	if err != nil {
		return nil, err
	}
	ctx, done, err := c.life.call(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	set := new(LockSet)
	set.ctx, set.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	if err = c.fill(ctx, set, plans); err == nil {
		return set, nil
	}
	released := make(chan struct{})
	c.life.background(func() {
		defer close(released)
		set.Release()
	})
	select {
	case <-released:
	case <-ctx.Done():
	}
	return nil, err
}

// TryAcquireAll is like [Client.AcquireAll], but takes each lock as [Client.TryAcquire] does.
func (c *Client) TryAcquireAll(ctx context.Context, resources []string, opts ...Option) (*LockSet, error) {
	return c.AcquireAll(ctx, resources, trying(opts)...)
}

func (c *Client) planAll(resources []string, opts []Option) (plans []plan, _ *Error) {
	resources = slices.Clone(resources)
	slices.Sort(resources)
	for _, resource := range slices.Compact(resources) {
		p, err := c.plan(resource, opts)
		if err != nil {
			return nil, err
		}
		if p.RequestID != "" {
			return nil, invalid(errors.New("a request id names the acquire of one lock: leave out RequestID"))
		}
		plans = append(plans, p)
	}
	return plans, nil
}

func (c *Client) fill(ctx context.Context, set *LockSet, plans []plan) (err *Error) {
	ctx, stopWaiting := context.WithCancelCause(ctx)
	defer stopWaiting(nil)
	began := c.clock.Now()
	for i, p := range plans {
		if i > 0 && !p.spend(c.clock.Now()-began) {
			return timedOut()
		}
		var lock *Lock
		if lock, err = c.acquire(ctx, p); err != nil {
			break
		}
		set.locks = append(set.locks, lock)
		lock.cancelAtEnd(set.cancel)
		lock.cancelAtEnd(stopWaiting)
	}
	for _, lock := range set.locks {
		if loss := lock.look().loss; loss != nil {
			return lost(lock.resource, loss.Reason, NotApplied)
		}
	}
	return err
}

// Locks returns the locks in the order of their names.
func (s *LockSet) Locks() []*Lock { return slices.Clone(s.locks) }

// Get returns the lock on a resource, or nil if the set has none.
func (s *LockSet) Get(resource string) *Lock {
	if i := slices.IndexFunc(s.locks, func(l *Lock) bool { return l.resource == resource }); i >= 0 {
		return s.locks[i]
	}
	return nil
}

// Context is like [Lock.Context], and ends as soon as one of the locks is lost or released.
func (s *LockSet) Context() context.Context { return s.ctx }

// Check returns nil if new work may start under all locks. It returns [ErrLost] if one is lost, and
// otherwise [ErrUncertain] if one is uncertain.
func (s *LockSet) Check() (first error) {
	for _, lock := range s.locks {
		err := lock.Check()
		if errors.Is(err, ErrLost) {
			return err
		}
		first = cmp.Or(first, err)
	}
	return first
}

// Release releases all locks, the last first, within 5 s in all. It returns the first error of
// [Lock.Release] in that order, and releases the others all the same.
func (s *LockSet) Release() error {
	defer s.cancel(nil) // no lock ends the context of an empty set
	errs := make([]error, len(s.locks))
	var releasing sync.WaitGroup
	for i := range s.locks {
		lock := s.locks[len(s.locks)-1-i]
		lock.startRelease()
		releasing.Add(1)
		go func() {
			defer releasing.Done()
			errs[i] = lock.Release()
		}()
	}
	releasing.Wait()
	return cmp.Or(errs...)
}
