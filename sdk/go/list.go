// This file lists the resources that are in use.

package kunci

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strconv"
)

// List returns the resources whose names begin with prefix and that are held, in a lock-delay or waited for, sorted by
// name. It reads them in pages of 1,000, so a longer list isn't a snapshot. revision is that of the first page:
// [Client.WatchAfter] then misses no change.
//
// List uses the HTTP API at the client's addresses. The error is [ErrUnreachable] or [ErrUnavailable] when no node
// serves a page within the [RetryTimeout].
func (c *Client) List(ctx context.Context, prefix string) (found []ResourceStatus, revision uint64, _ error) {
	found, first, err := c.list(ctx, prefix)
	return found, first.Revision, err.orNil()
}

// ListWithCursor is like [Client.List], but returns an opaque text for [Client.WatchAfterCursor]. Unlike a revision, it
// also works for a prefix that spans several cells of a federation.
func (c *Client) ListWithCursor(ctx context.Context, prefix string) (found []ResourceStatus, cursor string, _ error) {
	found, first, err := c.list(ctx, prefix)
	if err != nil {
		return nil, "", err
	}
	return found, cmp.Or(first.Cursor, strconv.FormatUint(first.Revision, 10)), nil
}

func (c *Client) list(ctx context.Context, prefix string) (found []ResourceStatus, first listPage, _ *Error) {
	ctx, done, err := c.life.call(ctx)
	if err != nil {
		return nil, listPage{}, err
	}
	defer done()
	r := c.newReading("/locks", prefix)
	r.Query.Set("limit", "1000")
	for {
		page, err := r.page(ctx)
		if err != nil {
			return nil, listPage{}, err
		}
		if !r.Query.Has("after") {
			first = page
		}
		for _, lock := range page.Locks {
			found = append(found, lock.status())
		}
		if page.Next == "" {
			return found, first, nil
		}
		r.Query.Set("after", page.Next)
	}
}

func (r *reading) page(ctx context.Context) (page listPage, err *Error) {
	err = r.fetch(ctx, func(body io.ReadCloser) error {
		page = listPage{}
		if err := decodeBody(body, &page); err != nil {
			return err
		}
		if page.Locks == nil || page.Next != "" && page.Next <= r.Query.Get("after") {
			return errors.New("the answer isn't the next page of the list; check that it is a kunci node")
		}
		return nil
	})
	return page, err
}

type listPage struct {
	Locks    []listedLock
	Next     string
	Revision uint64
	Cursor   string // only of several cells
}

type listedLock struct {
	Resource, Holder, Metadata string
	Held                       bool
	FencingToken               uint64
	RemainingMs, LockDelayMs   milliseconds
	QueueLength, HolderCount   int
	PermitsUsed, PermitsOf     int
	Mode                       Mode
	Closure                    *struct{}
}

func (l listedLock) status() ResourceStatus {
	status := Status{
		Held: l.Held, Holder: l.Holder, Token: l.FencingToken, Waiters: l.QueueLength,
		Remaining: l.RemainingMs.duration(), LockDelay: l.LockDelayMs.duration(),
		PermitsUsed: l.PermitsUsed, PermitsOf: l.PermitsOf, Closed: l.Closure != nil,
	}
	if l.Held {
		status.Mode, status.Holders = cmp.Or(l.Mode, ModeExclusive), max(l.HolderCount, 1)
	}
	return ResourceStatus{Resource: l.Resource, Status: status, Metadata: l.Metadata}
}
