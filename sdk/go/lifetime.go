// This file counts a client's running tasks, so that a closed client stops only after the last one.

package kunci

import (
	"container/list"
	"context"
	"sync"
)

// A lifetime stops a client when it is closed, its tasks are done, and it holds no lock.
type lifetime struct {
	stop    func()
	stopped chan struct{}

	mu       sync.Mutex
	idle     sync.Cond // tasks is zero
	tasks    int       // calls, releases and cancels under way
	locks    int
	calls    list.List // the context.CancelCauseFunc of each call
	closing  bool
	stopping bool
}

func newLifetime(stop func()) *lifetime {
	l := &lifetime{stop: stop, stopped: make(chan struct{})}
	l.idle.L = &l.mu
	return l
}

// call begins a task that closing interrupts. Unless it fails, the caller calls done.
func (l *lifetime) call(ctx context.Context) (_ context.Context, done func(), _ *Error) {
	if ctx.Err() != nil {
		return nil, nil, interrupted(ctx, NotApplied)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closing {
		cancel(nil)
		return nil, nil, closed(NotApplied)
	}
	l.tasks++
	call := l.calls.PushBack(cancel)
	return ctx, func() {
		cancel(nil)
		l.mu.Lock()
		l.calls.Remove(call)
		l.mu.Unlock()
		l.end()
	}, nil
}

// background runs f as a task, unless the client has stopped.
func (l *lifetime) background(f func()) {
	if l.begin() {
		go func() {
			defer l.end()
			f()
		}()
	}
}

// begin counts a task until end. It reports false, and counts nothing, if the client has stopped.
func (l *lifetime) begin() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.stopping {
		l.tasks++
	}
	return !l.stopping
}

func (l *lifetime) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tasks--; l.tasks == 0 {
		l.idle.Broadcast()
	}
	l.stopIfUnused()
}

func (l *lifetime) addLocks(delta int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.locks += delta
	l.stopIfUnused()
}

func (l *lifetime) close() {
	l.mu.Lock()
	l.closing = true
	for call := l.calls.Front(); call != nil; call = call.Next() {
		call.Value.(context.CancelCauseFunc)(errClosing)
	}
	for l.tasks > 0 {
		l.idle.Wait()
	}
	l.stopIfUnused()
	stopping := l.stopping
	l.mu.Unlock()
	if stopping {
		<-l.stopped
	}
}

func (l *lifetime) stopIfUnused() {
	if l.stopping || l.tasks > 0 || l.locks > 0 || !l.closing {
		return
	}
	l.stopping = true
	// The caller may be one of the goroutines that stop waits for.
	go func() {
		defer close(l.stopped)
		l.stop()
	}()
}
