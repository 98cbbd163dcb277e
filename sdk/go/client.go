// This file creates and closes a client.

package kunci

import (
	"cmp"
	"context"
	"log/slog"
	"time"
)

// A Client talks to one cluster. It is safe for concurrent use, and one is enough for a process: all goroutines share
// its connections. Up to 3,072 acquires can wait at the cluster. Further ones wait in the client until one of those
// ends.
//
// If the cluster is a cell of a federation, the client connects to the other cells when it needs them.
type Client struct {
	owner        string
	retryTimeout time.Duration
	clock        Clock
	logger       *slog.Logger
	sessions     bool
	hooks        Hooks
	guard        *string // empty without a guardian; behind a pointer, which package fmt doesn't follow
	cells        *cells
	life         *lifetime

	silenceMax time.Duration // of an HTTP response
}

// Connect returns a client as soon as most endpoints have answered for one cluster. With fewer, it waits up to 500 ms
// for the others. The context bounds only this call. The client reconnects by itself, until [Client.Close].
//
// The error is [ErrInvalid] for a setting that can't be used, and [ErrUnreachable] when every
// endpoint has failed, or the endpoints lead to unrelated clusters of which none has most of them. An
// access token that the cluster doesn't know fails each request, not Connect.
func Connect(ctx context.Context, config Config) (*Client, error) { return ConnectWith(ctx, config) }

// ConnectWith is like [Connect], and also takes [RetryTimeout], [Sessions], [Discover] and [Observe].
func ConnectWith(ctx context.Context, config Config, opts ...ClientOption) (*Client, error) {
	guard := findGuard()
	o := clientOptions{sessions: guard != "", discover: true, retryTimeout: retryTimeoutDefault}
	for _, set := range opts {
		set(&o)
	}
	connections, err := config.complete()
	if err := cmp.Or(err, checkRetryTimeout(o.retryTimeout)); err != nil {
		return nil, invalid(err)
	}
	if ctx.Err() != nil {
		return nil, interrupted(ctx, NotApplied)
	}
	c := &Client{owner: config.Owner, clock: config.Clock, logger: config.Logger, retryTimeout: o.retryTimeout}
	c.sessions, c.guard, connections.Discover = o.sessions, &guard, o.discover
	c.hooks, c.silenceMax = o.hooks, silenceMax
	c.cells = newCells(c, connections)
	stopWaking := c.clock.OnAdvance(c.cells.wake)
	c.life = newLifetime(func() {
		stopWaking()
		c.cells.stop()
	})
	if err := c.cells.home.pool.Connect(ctx); err != nil {
		c.Close()
		if ctx.Err() != nil {
			return nil, interrupted(ctx, NotApplied)
		}
		return nil, unreachable(err, NotApplied)
	}
	return c, nil
}

// ClusterID returns the id of the cluster that was connected last. It changes when another cluster
// answers at the same endpoints. In a federation, it is the cell that was connected first.
func (c *Client) ClusterID() string { return c.cells.home.pool.Cluster() }

// Close makes waiting calls, watches and new calls fail with [ErrClosed]. It returns when pending cancellations and releases are
// done, which takes at most 10 s each, or the rest of the lease for a job's success. Call it before the program exits,
// or they may not be sent.
//
// Close doesn't release held locks, and the client keeps renewing them. The client's connections and goroutines end
// with its last lock, or before Close returns if it has none. Close ends each session that has no lock, which takes
// at most 1 s more.
//
// Close may be called again. Its error is always nil.
func (c *Client) Close() error {
	c.life.close()
	c.cells.endUnusedSessions()
	return nil
}

func (c *Client) warn(message, resource string, err error) {
	c.log(slog.LevelWarn, message, "resource", resource, "error", err)
}

// log drops a panic of the logger, which would end the process on a goroutine where the program can't recover it.
func (c *Client) log(level slog.Level, message string, attributes ...any) {
	defer func() { recover() }()
	if c.logger != nil {
		c.logger.Log(context.Background(), level, message, attributes...)
	} else if level >= slog.LevelWarn {
		slog.Log(context.Background(), level, "kunci: "+message, attributes...)
	}
}
