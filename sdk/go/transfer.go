// This file transfers a lock to another process, and adopts it there.

package kunci

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"kunci.example/kunci-client/internal/renewer"
	"kunci.example/kunci-client/internal/wire"
)

// A NextHolder says to whom a lock is transferred.
type NextHolder struct {
	Owner  string        // the name under which others will see the lock: 1 to 128 bytes
	TTL    time.Duration // the TTL of the new lease, and so the time to adopt it; by default the lock's
	Caller string        // with access control: the caller who gets the lease; by default this one
}

// Transferred is a lease that nobody renews until [Client.Adopt] gets it. Send it to one process, for
// example as JSON. The JSON has the lease id, so keep it secret; packages fmt and log/slog leave the id out.
type Transferred struct {
	Resources  []string
	LeaseID    Secret
	GrantToken uint64 // as [Lock.GrantToken]
	Token      uint64 // as [Lock.Token]
	TTL        time.Duration
}

// transferredFields has none of the methods of Transferred, so its lease id is hidden like any Secret.
type transferredFields Transferred

// MarshalJSON returns all fields, with the text of the lease id.
func (t Transferred) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		transferredFields
		LeaseID string
	}{transferredFields(t), string(t.LeaseID)})
}

// LogValue hides the lease id, also from a handler that writes JSON. Package log/slog doesn't call it
// for a field of another value.
func (t Transferred) LogValue() slog.Value { return slog.AnyValue(transferredFields(t)) }

// Transfer hands the lock to another holder, ahead of all waiters, as a new lease with a larger [Lock.GrantToken]. The
// policy's maximum hold time still counts from the first grant.
//
// The lock is lost with [ReasonTransferred] before the request is sent, so finish the work under it first. The request
// is retried for 5 s, like a release. If the cluster refuses it, the old lease is released. If no node decides, nothing
// is renewed or released, so the old or the new lease expires. Only a lease in a session, which wouldn't expire, is
// then released in the background.
//
// The lock stays held only if the client finds the NextHolder invalid before sending anything. So keep a deferred
// Release: it never ends the new lease.
func (l *Lock) Transfer(to NextHolder) (Transferred, error) {
	if err := to.check(); err != nil {
		return Transferred{}, invalid(err)
	}
	requestID, err := drawRequestID()
	if err != nil {
		return Transferred{}, err
	}
	request := l.request(wire.Transfer)
	request.Owner, request.TTL, request.Caller, request.RequestID = to.Owner, to.TTL, to.Caller, requestID
	var next Transferred
	err = l.giveUp(ReasonTransferred, l.request(wire.Release), func() (err *Error) {
		next, err = l.transfer(request)
		return err
	})
	l.reportEnd()
	return next, err.orNil()
}

func (to NextHolder) check() error {
	err := wire.CheckID("owner", to.Owner)
	if to.Caller != "" {
		err = cmp.Or(err, wire.CheckID("caller", to.Caller))
	}
	if to.TTL != 0 {
		_, tooShort := renewer.NewTiming(to.TTL, to.TTL/3)
		err = cmp.Or(err, checkTime("TTL", to.TTL), tooShort)
	}
	return err
}

func (l *Lock) transfer(request *wire.Request) (Transferred, *Error) {
	reply, err := l.cell.insist(context.Background(), request)
	if err == nil && reply.Result != wire.Refused && !reply.IsUsableGrant() {
		err = astray()
	}
	switch {
	case err != nil:
		if l.session != nil {
			l.cell.releaseInBackground(*l.request(wire.Release), l.session)
		}
		return Transferred{}, err
	case reply.IsUsableGrant():
		return Transferred{
			Resources: l.Resources(), LeaseID: Secret(reply.LeaseID), GrantToken: reply.Token, Token: reply.Epoch,
			TTL: cmp.Or(request.TTL, l.timing.TTL),
		}, nil
	case reply.Ending() != "":
		return Transferred{}, lost(l.resource, Reason(reply.Ending()), NotApplied)
	}
	// An earlier try without an answer may have taken effect. Only another end of the old lease rules that out.
	refusal, end := refused(reply.Answer), l.cell.release(l.request(wire.Release), l.session)
	if end != nil && (end.Kind != ErrLost || end.Reason == ReasonTransferred) {
		refusal.Certainty = Unknown
	}
	return Transferred{}, refusal
}

// Adopt takes over a lease that [Lock.Transfer] returned. It first renews the lease to learn how long it lasts, and
// retries that for 5 s. The caller has to call [Lock.Release].
//
// The error is [ErrLeaseEnded] if the lease has ended. A failed Adopt doesn't release the lease, so it may be called
// again.
func (c *Client) Adopt(ctx context.Context, lease Transferred) (*Lock, error) {
	l, err := c.lockOf(lease)
	if err != nil {
		return nil, err
	}
	return c.observe(ctx, l.resource, func() (*Lock, *Error) { return c.adopt(ctx, l) })
}

func (c *Client) adopt(ctx context.Context, l *Lock) (*Lock, *Error) {
	ctx, done, err := c.life.call(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	renewal := l.request(wire.Renew)
	renewal.TTL = l.timing.TTL
	owner, reply, err := c.ask(ctx, renewal)
	if err != nil {
		return nil, err
	}
	l.cell = owner
	renewed, ok := l.renewalResult(reply, nil).(renewer.Renewed)
	if !ok {
		return nil, refused(reply.Answer)
	}
	l.hold(ctx, renewed)
	return l, nil
}

// lockOf checks a value that has come from another process.
func (c *Client) lockOf(lease Transferred) (*Lock, *Error) {
	if !wire.IsLease(string(lease.LeaseID), lease.GrantToken, lease.Token) {
		return nil, invalid(errors.New("the lease id or a token is malformed: pass on all that Transfer returned, unchanged"))
	}
	resources, err := inOrder(lease.Resources, poolMax)
	if err != nil {
		return nil, err
	}
	p, err := c.plan(resources[0], []Option{TTL(lease.TTL)})
	if err != nil {
		return nil, err
	}
	p.Kind = &wire.Kind{Also: resources[1:]}
	return c.cells.home.newLock(&p, string(lease.LeaseID), lease.GrantToken, lease.Token), nil
}
