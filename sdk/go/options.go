// The options of a lock, and their defaults.

package kunci

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"kunci.example/kunci-client/internal/renewer"
	"kunci.example/kunci-client/internal/wire"
)

const ttlDefault = 30 * time.Second

// An Option sets one property of a lock. A call that gets an invalid option returns [ErrInvalid]. The cluster counts
// times in whole milliseconds. A time between zero and 1 ms is invalid in every call, because it is usually a number
// without a unit.
type Option func(*options)

// options has nil for what the caller left out.
type options struct {
	ttl, lockDelay   time.Duration
	wait, renewEvery *time.Duration
	owner, metadata  string
	requestID        *string
	mode             *wire.Kind
	try, failIfBusy  bool
	job              *wire.Job
	jobOptions
}

// TTL sets how long the lease lasts without a renewal, and so how long others wait for a holder that
// died. It is at least 100 ms, and within the cluster's policy, usually 1 s to 1 h. The default is 30 s.
func TTL(d time.Duration) Option { return func(o *options) { o.ttl = d } }

// Wait sets how long to wait in the queue: at least 1 ms. By default only the context ends the wait. The cluster
// itself ends this wait, so the error is [NotApplied]; after an outage or a context's deadline it may be [Unknown].
func Wait(d time.Duration) Option { return func(o *options) { o.wait = &d } }

// Owner sets the name under which others see the lock: 1 to 128 bytes. The default is Config.Owner.
func Owner(name string) Option { return func(o *options) { o.owner = name } }

// Metadata sets a text that others can read with [Client.Inspect] and [Client.List], such as the holder's address: at
// most 1,024 bytes of UTF-8.
func Metadata(text string) Option { return func(o *options) { o.metadata = text } }

// LockDelay sets how long the lease still blocks others after it expires or an operator ends it. The default is zero.
func LockDelay(d time.Duration) Option { return func(o *options) { o.lockDelay = d } }

// RenewEvery sets how often the lease is renewed: 10 ms to half of the TTL. The default is a third.
// Renewals come up to a tenth earlier, at random.
func RenewEvery(d time.Duration) Option { return func(o *options) { o.renewEvery = &d } }

// RequestID sets the id of an acquire: 1 to 128 bytes. A process that stored the id can ask again after a restart, with
// the same owner and options, and gets the same lease. Generate a random id for each acquire, as the client does by
// default, and keep it as secret as a lease id. Don't reuse an id after a release or a loss, or in two calls at once:
// they would share one lease, and either could end it. With an id, a request that the cluster has dropped fails with
// [ErrCancelled].
//
// When such an acquire is cancelled or its outcome is unknown, it leaves the queue like any other. But if the lock was
// already granted, it isn't released: a repeated request gets it, or it expires.
func RequestID(id string) Option { return func(o *options) { o.requestID = &id } }

// trying returns the options for an acquire that doesn't queue. It leaves the caller's slice alone.
func trying(opts []Option) []Option {
	return append(slices.Clip(opts), func(o *options) { o.try = true })
}

// A plan is an acquire whose options are checked.
type plan struct {
	wire.Request // without a RequestID, each request gets a fresh one
	timing       renewer.Timing
	singly       bool     // the lock can't belong to a session
	session      *session // of the request under way; nil outside a session

	mayBeQueued bool // a try under the current request id may have reached a queue
}

func (c *Client) plan(resource string, opts []Option) (plan, *Error) {
	o := c.options(opts)
	if o.jobOptions != (jobOptions{}) {
		return plan{}, invalid(errors.New("only a job has TZ, Attempts, RetryJobAfter and Again: leave them out, or call RunOnce"))
	}
	return o.plan(resource)
}

func (c *Client) options(opts []Option) *options {
	o := &options{ttl: ttlDefault, owner: c.owner}
	for _, set := range opts {
		set(o)
	}
	return o
}

func (o *options) plan(resource string) (plan, *Error) {
	p := plan{Request: wire.Request{
		Op: wire.Acquire, Key: resource, Owner: o.owner, TTL: o.ttl, Try: o.try, LockDelay: o.lockDelay, Kind: o.mode,
		Metadata: o.metadata, Job: o.job,
	}}
	err := cmp.Or(wire.CheckResource(resource), wire.CheckID("owner", o.owner),
		checkTime("TTL", o.ttl), checkTime("lock-delay", o.lockDelay), checkMode(o.mode), wire.CheckMetadata(o.metadata))
	if o.requestID != nil {
		p.RequestID, p.singly = *o.requestID, true
		err = cmp.Or(err, wire.CheckID("request id", p.RequestID))
	}
	if o.wait != nil && *o.wait <= wire.WaitMax {
		p.Wait = *o.wait
		err = cmp.Or(err, checkWait(p.Wait))
	}
	renewEvery := o.ttl / 3
	if o.renewEvery != nil {
		renewEvery = *o.renewEvery
	}
	if err == nil {
		p.timing, err = renewer.NewTiming(o.ttl, renewEvery)
	}
	if err != nil {
		return plan{}, invalid(err)
	}
	return p, nil
}

// spend shortens a limited wait by the time that has passed, and reports whether some is left.
func (p *plan) spend(passed time.Duration) bool {
	if p.Try || p.Wait == 0 {
		return true
	}
	p.Wait -= passed
	return p.Wait >= time.Millisecond
}

func checkWait(d time.Duration) error {
	if d <= 0 {
		return fmt.Errorf("a wait of %v is too short: use at least 1ms, or TryAcquire not to wait", d)
	}
	return checkUnit("wait", d)
}

func checkTime(what string, d time.Duration) error {
	if d < 0 || d > wire.TimeMax {
		return fmt.Errorf("a %s of %v is out of range: expected 0 to %v", what, d, wire.TimeMax)
	}
	return checkUnit(what, d)
}

// checkUnit refuses a number without a unit, such as 600, which Go takes for nanoseconds.
func checkUnit(what string, d time.Duration) error {
	if d > 0 && d < time.Millisecond {
		return fmt.Errorf("a %s of %v is less than 1ms: give it a unit, as in %d*time.Second", what, d, int64(d))
	}
	return nil
}
