// This file leads one call to the cell that owns its resource: through redirects, moves and unreachable cells.

package kunci

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/wire"
)

const (
	// redirectsBeforePause is the number of redirects in a row from which each is followed by a pause.
	redirectsBeforePause = 3
	// movingPauseMin keeps a node that names no pause at all from making the client spin.
	movingPauseMin = 10 * time.Millisecond
)

// A routing is one call's search for its cell.
type routing struct {
	resource string
	cell     *cell // the one to ask next
	routed   bool  // a redirect has named that cell

	redirects    int       // in a row
	unreachable  []*cell   // of those that were asked without a route
	failingSince time.Time // since the first of these, or the first pause between redirects
}

func (c *Client) route(resource string) routing {
	first, routed := c.cells.find(resource)
	return routing{resource: resource, cell: first, routed: routed}
}

// follow turns to the cell that a redirect names, and reports whether a pause is due first.
func (r *routing) follow(to *wire.Redirect) (pause bool) {
	r.cell, r.routed = cmp.Or(r.cell.cells.learn(r.resource, to), r.cell), true
	r.redirects++
	return r.redirects >= redirectsBeforePause
}

// avoid leaves a cell that can't be reached, and reports whether another can be asked in its place.
func (r *routing) avoid() bool {
	if r.routed {
		r.cell.cells.forget(r.resource, r.cell)
		return false
	}
	r.unreachable = append(r.unreachable, r.cell)
	next := r.cell.cells.best(r.unreachable)
	r.cell = cmp.Or(next, r.cell)
	return next != nil
}

func (r *routing) outage() time.Duration {
	if r.failingSince.IsZero() {
		r.failingSince = time.Now()
	}
	return time.Since(r.failingSince)
}

// after takes an error of an acquire that began so long ago. It returns the pause before r.cell is asked, or the final
// error.
func (r *routing) after(err *Error, p *plan, elapsed time.Duration) (time.Duration, *Error) {
	limit := r.cell.retryTimeout
	switch answer := err.detour; {
	case answer == nil:
		if err.Kind == ErrUnreachable && r.avoid() && r.outage() < limit {
			return 0, nil
		} else if err.Kind == ErrUnavailable {
			r.cell.cells.forget(r.resource, r.cell)
		}
		return 0, err
	case answer.IsMoving():
		*r = routing{resource: r.resource, cell: r.cell, routed: r.routed}
		pause := min(max(cmp.Or(answer.RetryAfter, wire.Pause), movingPauseMin), pauseMax)
		if !p.Try {
			limit = max(limit, cmp.Or(p.Wait, wire.WaitMax))
		}
		if elapsed < limit {
			return min(pause, limit-elapsed), nil
		}
	case !r.follow(answer.Redirect):
		return 0, nil
	case r.outage() < limit:
		return min(max(r.outage()/4, wire.Pause), pauseMax), nil
	}
	return 0, &Error{
		Kind: ErrUnavailable, Code: err.Code, Certainty: NotApplied, Retry: RetryAfter, After: cmp.Or(err.After, wire.Pause),
		detail: fmt.Sprintf("no decision within %v: %s", limit, err.detail),
	}
}

// afterTry takes the result of one try of a request that doesn't queue. It sets the cell to ask next, and turns a
// redirect into an error. hurry says that no pause is due.
func (r *routing) afterTry(reply links.Reply, err error) (hurry bool, _ error) {
	switch {
	case err == links.ErrNoneLeft:
		if hurry = r.avoid(); !hurry {
			*r = r.cell.route(r.resource)
		}
		return hurry, err
	case err != nil || reply.Redirect == nil:
		return false, err
	case r.follow(reply.Redirect):
		return false, &links.UndecidedError{Code: reply.Code, Detail: reply.Explain(), After: wire.Pause}
	default:
		return true, errRedirected
	}
}

var errRedirected = errors.New("another cell owns the resource")

// ask is like insist for a request that goes to the owner of its resource. It also returns the cell that answered.
func (c *Client) ask(ctx context.Context, request *wire.Request) (*cell, links.Reply, *Error) {
	r := c.route(request.Key)
	reply, err := r.cell.insistEvery(ctx, request, wire.Pause, &r)
	if isOutage(err) {
		c.cells.forget(request.Key, r.cell)
	}
	return r.cell, reply, err
}

// redirectOr takes the error of a session's begin. A cell without a leader begins none, but it still says which other
// cell owns a resource.
func (c *cell) redirectOr(ctx context.Context, resource string, failure *Error) *Error {
	if failure.Kind == ErrUnavailable && c.pool.IsCell() {
		reply, err := c.try(ctx, &wire.Request{Op: wire.Query, Key: resource}, insistAnswerWithin)
		if err == nil && reply.Redirect != nil {
			return refused(reply.Answer)
		}
	}
	return failure
}
