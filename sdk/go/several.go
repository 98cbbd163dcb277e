// All or any few of several locks: one request, and one lease.

package kunci

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

const (
	resourcesMax = 16
	poolMax      = 256
)

var longestSession = wire.Session{
	ID:     strings.Repeat("0", wire.SessionIDBytesMax),
	Secret: secretEncoding.EncodeToString(make([]byte, wire.SecretBytes)),
}

// AcquireAll is like [Client.Acquire] for one exclusive lock on 1 to 16 different resources, in any order. It waits in
// all their queues at once, and gets all or none. The lock has one token, and is renewed, released and lost as a whole.
// The request must fit into a line of 4,096 bytes.
//
// While the request waits, it blocks each queue in which it is first. So it can deadlock with a program that holds one
// lock and then waits for another, even if that program locks in sorted order. Such a program must ask for all its
// locks at once too.
func (c *Client) AcquireAll(ctx context.Context, resources []string, opts ...Option) (*Lock, error) {
	return c.acquireSeveral(ctx, resources, 0, opts)
}

// TryAcquireAll is like [Client.AcquireAll], but never waits; see [Client.TryAcquire].
func (c *Client) TryAcquireAll(ctx context.Context, resources []string, opts ...Option) (*Lock, error) {
	return c.AcquireAll(ctx, resources, trying(opts)...)
}

// AcquireAny is like [Client.Acquire] for any count of 1 to 256 different resources, which are a pool. [Lock.Resources]
// says which it has got. Requests are served in order of arrival, and a closed member is passed over. The request must
// fit into a line of 64 KiB.
func (c *Client) AcquireAny(ctx context.Context, resources []string, count int, opts ...Option) (*Lock, error) {
	if count < 1 || count > len(resources) {
		return nil, invalid(fmt.Errorf("the count is %d: expected 1 to %d, the number of resources", count, len(resources)))
	}
	return c.acquireSeveral(ctx, resources, count, opts)
}

// TryAcquireAny is like [Client.AcquireAny], but never waits; see [Client.TryAcquire].
func (c *Client) TryAcquireAny(ctx context.Context, resources []string, count int, opts ...Option) (*Lock, error) {
	return c.AcquireAny(ctx, resources, count, trying(opts)...)
}

// acquireSeveral takes all resources if count is zero.
func (c *Client) acquireSeveral(ctx context.Context, resources []string, count int, opts []Option) (*Lock, error) {
	p, err := c.planSeveral(resources, count, opts)
	if err != nil {
		return nil, err
	}
	return c.observe(ctx, p.Key, func() (*Lock, *Error) { return c.acquire(ctx, &p) })
}

func (c *Client) planSeveral(resources []string, count int, opts []Option) (plan, *Error) {
	most, bytesMax := resourcesMax, wire.LineBytesMax
	if count > 0 {
		most, bytesMax = poolMax, wire.PoolLineBytesMax
	}
	resources, err := inOrder(resources, most)
	if err != nil {
		return plan{}, err
	}
	p, err := c.plan(resources[0], opts)
	if err != nil || len(resources) == 1 && count == 0 {
		return p, err
	}
	if p.Kind != nil {
		return plan{}, invalid(errors.New("a lock on several resources is exclusive: leave out Shared and Permits"))
	}
	p.Kind = &wire.Kind{Also: resources[1:], Any: count}
	// Names that leave no room for a session in the line still get their lock.
	inSession := p.Request
	inSession.Session = &longestSession
	if checkLine(inSession, bytesMax) == nil {
		return p, nil
	}
	p.singly = true
	return p, checkLine(p.Request, bytesMax)
}

// inOrder checks the resources of one lock, and returns a copy in the order of their bytes.
func inOrder(resources []string, most int) ([]string, *Error) {
	if len(resources) == 0 || len(resources) > most {
		return nil, invalid(fmt.Errorf("found %d resources for one lock: expected 1 to %d", len(resources), most))
	}
	resources = slices.Clone(resources)
	slices.Sort(resources)
	for i, resource := range resources {
		if err := wire.CheckResource(resource); err != nil {
			return nil, invalid(err)
		}
		if i > 0 && resource == resources[i-1] {
			return nil, invalid(fmt.Errorf("the resource %q is named twice: name each once", resource))
		}
	}
	return resources, nil
}

// checkLine refuses an acquire whose line may be too long for a node, whatever its tag and the rest of
// its wait will be.
func checkLine(longest wire.Request, bytesMax int) *Error {
	longest.RequestID = cmp.Or(longest.RequestID, strings.Repeat("00", requestIDBytes))
	longest.Wait = wire.WaitMax - time.Millisecond
	if bytes := len(longest.Append(nil, math.MaxUint64)); bytes > bytesMax {
		return invalid(fmt.Errorf("the request has up to %d bytes: expected at most %d; "+
			"use fewer or shorter names, or less metadata", bytes, bytesMax))
	}
	return nil
}
