// Elections: the holder of a lock is the leader.

package kunci

import (
	"context"
	"errors"
	"slices"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

// warnEvery is the least time between two warnings of one campaign.
const warnEvery = time.Minute

// An Election chooses one leader among the clients that campaign for the same resource. It is safe
// for concurrent use, and each call of Campaign or Run is one candidate.
type Election struct {
	client   *Client
	resource string
	opts     []Option
}

// A Leader is the winner of an election.
type Leader struct {
	Owner string
	Token uint64 // the fencing token, which grows from leader to leader
}

// Election returns the election for a resource, and sends nothing. [TTL] is how long a leader that
// died keeps the others waiting. A campaign refuses [Wait], [RequestID], [Shared] and [Permits].
func (c *Client) Election(resource string, opts ...Option) *Election {
	return &Election{c, resource, slices.Clone(opts)}
}

// Campaign waits until this client leads, and returns the lock. Releasing it resigns. Campaign goes on
// through outages: it fails only when ctx ends, or with an error that is [RetryNever]. It logs other errors as warnings,
// at most one a minute.
func (e *Election) Campaign(ctx context.Context) (*Lock, error) {
	p, err := e.client.plan(e.resource, e.opts)
	if err != nil {
		return nil, err
	}
	if p.Wait != 0 || p.RequestID != "" {
		return nil, invalid(errors.New("a campaign retries until its context ends: leave out Wait and RequestID"))
	}
	if p.Kind != nil {
		return nil, invalid(errors.New("an election has one leader: leave out Shared and Permits"))
	}
	return e.client.observe(ctx, p.Key, func() (*Lock, *Error) { return e.campaign(ctx, &p) })
}

func (e *Election) campaign(ctx context.Context, p *plan) (*Lock, *Error) {
	ctx, done, err := e.client.life.call(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	var warnedAt time.Time
	for {
		lock, err := e.client.acquire(ctx, p)
		if err == nil || err.Retry == RetryNever {
			return lock, err
		}
		if ctx.Err() == nil && time.Since(warnedAt) >= warnEvery {
			warnedAt = time.Now()
			e.client.warn("a campaign has failed, and goes on", e.resource, err)
		}
		if sleep(ctx, max(err.After, wire.Pause)); ctx.Err() != nil {
			return nil, interrupted(ctx, err.Certainty)
		}
	}
}

// Leader returns the current leader, or nil if there is none. Its errors are those of [Client.Status].
func (e *Election) Leader(ctx context.Context) (*Leader, error) {
	status, err := e.client.Status(ctx, e.resource)
	if err != nil || !status.Held {
		return nil, err
	}
	return &Leader{status.Holder, status.Token}, nil
}

// Run campaigns, and calls body while this client leads, as [Client.Do] does. At a loss of the lock, body's context ends.
//
// When body returns, Run resigns. If the lock was lost, or its last [Lock.Check], [Lock.WaitHeld] or [Fence] has failed,
// Run logs body's error as a warning and campaigns again. Otherwise it returns body's result. It also ends with an error
// of [Election.Campaign], such as the one for the end of ctx.
func (e *Election) Run(ctx context.Context, body func(context.Context, *Lock) error) error {
	for {
		lock, err := e.Campaign(ctx)
		if err != nil {
			return err
		}
		var result error
		var checkFailed bool
		wasLost, _ := lock.run(ctx, func(ctx context.Context, lock *Lock) error {
			result = body(ctx, lock)
			checkFailed = lock.checkFailed.Load()
			return result
		})
		if !wasLost && !checkFailed {
			return result
		}
		if result != nil {
			e.client.warn("a leader whose lock was lost or uncertain has failed, and campaigns again", e.resource, result)
		}
	}
}
