// Releases of locks, and cancels of requests that may have been granted.

package kunci

import (
	"context"
	"sync"

	"kunci.example/kunci-client/internal/wire"
)

// Release ends the lock's context and its renewals, and waits until a node has confirmed the release,
// for 5 s at most. It takes no context, because it is needed most when the caller's has ended. Further
// calls return the result of the first, so it can be deferred and also be called for its error.
//
// It returns [ErrLost] at once if the lock was lost before. After [ErrUnreachable] or
// [ErrUnavailable], the lease expires by itself.
func (l *Lock) Release() error {
	l.startRelease()
	return l.awaitRelease().orNil()
}

// startRelease sends the release without blocking. The caller has to call l.awaitRelease.
func (l *Lock) startRelease() {
	l.releaseOnce.Do(func() {
		c := l.client
		// The task begins first, or a closed client would stop with its last lock. It can fail only
		// for a lock that is lost.
		running := c.life.begin()
		if loss := c.keeper.giveUp(l); loss != nil {
			// A lease that the cluster may still count as current would keep others waiting.
			if loss.Certainty == Unknown {
				c.life.background(func() { c.release(l.request(wire.Release))() })
			}
			if running {
				c.life.end()
			}
			l.awaitRelease = func() *Error { return loss }
			return
		}
		await := c.release(l.request(wire.Release))
		l.awaitRelease = sync.OnceValue(func() *Error {
			defer c.life.end()
			return await()
		})
	})
}

// release sends a release. The caller has to call await.
func (c *Client) release(request wire.Request) (await func() *Error) {
	resource, awaitReply := request.Key, c.insist(context.Background(), request)
	return func() *Error {
		reply, err := awaitReply()
		switch {
		case err != nil:
		case reply.Result == wire.Released:
			return nil
		case reply.Ending() != "":
			return lost(resource, Reason(reply.Ending()), NotApplied)
		default:
			err = refused(reply.Answer)
		}
		c.warn("a lock wasn't released; its lease runs out", resource, err)
		return err
	}
}

// takeBack cancels a request. With releaseGrant it releases a grant that came first.
func (c *Client) takeBack(cancel wire.Request, releaseGrant bool) {
	reply, err := c.insist(context.Background(), cancel)()
	if err != nil {
		c.warn("a request wasn't cancelled; what it may have been granted runs out", cancel.Key, err)
	} else if releaseGrant && reply.IsUsableGrant() {
		c.release(wire.Request{Op: wire.Release, Key: cancel.Key, LeaseID: reply.LeaseID})()
	}
}
