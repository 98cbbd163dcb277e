// This file defines the errors. Each says whether the request took effect, and whether to try again.

package kunci

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/wire"
)

// A Kind says what went wrong. errors.Is(err, kind) reports whether err is an [*Error] of that kind.
type Kind string

// The kinds of errors. A later release may add more.
const (
	ErrInvalid        Kind = "invalid"         // a name, a time, an address or a file can't be used
	ErrHeld           Kind = "held"            // another client holds the resource or waits for it
	ErrLockDelay      Kind = "lock_delay"      // a lock-delay, a release or a job's pause keeps the resource closed
	ErrResourceClosed Kind = "resource_closed" // an operator has closed the resource
	ErrWaitersAhead   Kind = "waiters_ahead"   // nobody holds it, but a request for several locks waits
	ErrDone           Kind = "done"            // the job is done; only Hooks.Acquire sees it, since RunOnce returns nil
	ErrAttemptsUsed   Kind = "attempts_used"   // all attempts of the job's period have failed
	ErrOtherSchedule  Kind = "other_schedule"  // the job has just succeeded by another schedule
	ErrUnrecorded     Kind = "unrecorded"      // the job has succeeded, but may run again
	ErrTimedOut       Kind = "timed_out"       // the wait is over, or the context's deadline has passed
	ErrCancelled      Kind = "cancelled"       // the request or its context was cancelled
	ErrLeaseEnded     Kind = "lease_ended"     // the lease ended before the caller got the lock
	ErrUncertain      Kind = "uncertain"       // the lock is still held, but renewals are failing
	ErrLost           Kind = "lost"            // the lock isn't held any more
	ErrUnreachable    Kind = "unreachable"     // no node answered on any connection
	ErrUnavailable    Kind = "unavailable"     // nodes answered, but stayed unavailable for too long
	ErrRefused        Kind = "refused"         // a node, or the client, refused for the reason in Error.Code
	ErrClosed         Kind = "closed"          // the client is closed
)

// Error returns the name of the kind.
func (k Kind) Error() string { return string(k) }

// IsNotFree reports whether err only means that the resource isn't free now: it is [ErrHeld], [ErrLockDelay],
// [ErrResourceClosed] or [ErrWaitersAhead]. For a job it may also be [ErrDone], [ErrAttemptsUsed], or the [ErrTimedOut]
// with which the cluster ends a standby's wait.
func IsNotFree(err error) bool {
	var failure *Error
	return errors.Is(err, ErrHeld) || errors.Is(err, ErrLockDelay) ||
		errors.Is(err, ErrResourceClosed) || errors.Is(err, ErrWaitersAhead) ||
		errors.Is(err, ErrDone) || errors.Is(err, ErrAttemptsUsed) || errors.As(err, &failure) && failure.jobBusy
}

// A Certainty says whether a failed request took effect.
type Certainty string

const (
	// NotApplied means that the request had no effect, and never will.
	NotApplied Certainty = "not_applied"
	// Unknown means that the request may have taken effect, or still may. The client cancels such an acquire in the
	// background. If that fails too, the lease expires.
	Unknown Certainty = "unknown"
)

// A Retry says whether to try again. The client's own retries are used up, so another try is a new
// request.
type Retry string

// The values of [Retry].
const (
	RetryNever   Retry = "never"   // the same request would fail again
	RetryAnytime Retry = "anytime" // at once, or later
	RetryAfter   Retry = "after"   // when Error.After has passed
)

// An Error is the failure of a request, or the loss of a lock. When a context ended the request, it
// wraps that context's error and cause.
type Error struct {
	Kind      Kind
	Code      string // the node's code, such as "forbidden"; empty if no node refused
	Certainty Certainty
	Retry     Retry
	After     time.Duration // with RetryAfter: how long to pause
	Reason    Reason        // with ErrLost and ErrLeaseEnded: how the lease ended
	Status    Status        // with ErrHeld: who holds the resource

	detail      string
	causes      []error
	detour      *wire.Answer // says that the resource is in another cell, or is moving there
	sessionLost bool         // the acquire failed because its session is over
	dropped     bool         // the cluster has dropped the waiter while its client was away
	jobBusy     bool         // the cluster has ended the wait of a standby
}

// Error returns a one-line message. It never contains a lease id or an access token.
func (e *Error) Error() string {
	// Parts of the text come from the network, and must not control a terminal or forge a log line.
	return "kunci: " + strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return unicode.ReplacementChar
	}, e.detail)
}

// Is reports whether target is the error's [Kind].
func (e *Error) Is(target error) bool { return target == e.Kind }

// Unwrap returns the errors of a context, a file, a database or the network that caused this one.
func (e *Error) Unwrap() []error { return e.causes }

func invalid(cause error) *Error {
	return &Error{
		Kind: ErrInvalid, Certainty: NotApplied, Retry: RetryNever,
		detail: cause.Error(), causes: []error{cause},
	}
}

func closed(certainty Certainty) *Error {
	return &Error{
		Kind: ErrClosed, Certainty: certainty, Retry: RetryNever,
		detail: "the client is closed: connect again",
	}
}

func timedOut() *Error {
	return &Error{
		Kind: ErrTimedOut, Certainty: NotApplied, Retry: RetryAnytime,
		detail: "the wait is over; ask with a longer wait",
	}
}

// errClosing is the cause with which Close ends the contexts of calls.
var errClosing = errors.New("the client is closing")

// interrupted returns the error of a call whose context has ended.
func interrupted(ctx context.Context, certainty Certainty) *Error {
	cause := context.Cause(ctx)
	if cause == errClosing {
		return closed(certainty)
	}
	err := &Error{
		Kind: ErrCancelled, Certainty: certainty, Retry: RetryAnytime,
		detail: "the caller stopped waiting: " + cause.Error(), causes: []error{ctx.Err(), cause},
	}
	if ctx.Err() == context.DeadlineExceeded {
		err.Kind = ErrTimedOut
	}
	return err
}

func unreachable(cause error, certainty Certainty) *Error {
	return &Error{
		Kind: ErrUnreachable, Certainty: certainty, Retry: RetryAfter, After: time.Second,
		detail: "no server can be reached: " + cause.Error(), causes: []error{cause},
	}
}

func uncertain(resource string, remaining time.Duration) *Error {
	return &Error{
		Kind: ErrUncertain, Certainty: NotApplied, Retry: RetryAnytime,
		detail: fmt.Sprintf("renewals of the lock on %s don't get through; it lasts for another %v",
			resource, remaining.Truncate(time.Millisecond)),
	}
}

func lost(resource string, reason Reason, certainty Certainty) *Error {
	return &Error{
		Kind: ErrLost, Certainty: certainty, Retry: RetryNever, Reason: reason,
		detail: "the lock on " + resource + " is lost: " + reason.explain(),
	}
}

// unrecorded returns the error for a job's success that the cluster hasn't confirmed. Another try would repeat the job.
func unrecorded(resource string, cause *Error) *Error {
	return &Error{
		Kind: ErrUnrecorded, Code: cause.Code, Certainty: cause.Certainty, Retry: RetryNever, causes: []error{cause},
		detail: "the job " + resource + " has succeeded, but that couldn't be recorded, so it may run again: " + cause.detail,
	}
}

func leaseEnded(reason Reason) *Error {
	return &Error{
		Kind: ErrLeaseEnded, Certainty: NotApplied, Retry: RetryAnytime, Reason: reason,
		detail: "the lease ended before it could be handed out: " + reason.explain(),
	}
}

func sessionLost(reason Reason) *Error {
	err := leaseEnded(reason)
	err.sessionLost = true
	return err
}

func unconfirmedGrant() *Error {
	return &Error{
		Kind: ErrUnreachable, Certainty: Unknown, Retry: RetryAnytime,
		detail: "the lock was granted, and no server has answered since",
	}
}

func bestEffort(certainty Certainty) *Error {
	return &Error{
		Kind: ErrRefused, Code: links.BestEffortRefusal.Code, Certainty: certainty, Retry: RetryNever,
		detail: "this cluster serves without a quorum, so a lock may get two holders when a node dies or the " +
			"network splits; if the lock only saves work, or a fence protects the data, set Config.BestEffort " +
			"or, without Config.Endpoints, KUNCI_BEST_EFFORT=1",
	}
}

func astray() *Error {
	return &Error{
		Kind: ErrRefused, Code: "outcome_unknown", Certainty: Unknown, Retry: RetryAnytime,
		detail: "the node's answer doesn't match the request; check that client and node are compatible",
	}
}

// refused returns the error for any answer but the one that the request hoped for.
func refused(answer *wire.Answer) *Error {
	if answer.Result != wire.Refused {
		return astray()
	}
	err := &Error{Code: answer.Code, Certainty: NotApplied, Retry: RetryAnytime, detail: answer.Explain()}
	if answer.MaybeApplied {
		err.Certainty = Unknown
	}
	if answer.Redirect != nil || answer.IsMoving() {
		err.detour = answer
	}
	switch answer.Code {
	case "held":
		err.Kind, err.Status = ErrHeld, statusOf(answer)
	case "lock_delay":
		err.Kind, err.Retry, err.After = ErrLockDelay, RetryAfter, answer.LockDelay
	case "done":
		err.Kind, err.Retry, err.After = ErrDone, RetryAfter, answer.LockDelay
	case "attempts_used":
		err.Kind, err.Retry, err.After = ErrAttemptsUsed, RetryAfter, answer.LockDelay
	case "other_schedule":
		err.Kind, err.Retry = ErrOtherSchedule, RetryNever
	case "closed":
		err.Kind = ErrResourceClosed
		if answer.LockDelay > 0 {
			err.Retry, err.After = RetryAfter, answer.LockDelay
		}
	case "waiters_ahead":
		err.Kind = ErrWaitersAhead
	case "timed_out":
		err.Kind = ErrTimedOut
	case "cancelled":
		err.Kind = ErrCancelled
	case "lease_ended", "not_holder":
		err.Kind, err.Reason, err.sessionLost = ErrLeaseEnded, Reason(answer.Ending()), answer.EndsSession()
	case "invalid", "out_of_policy":
		err.Kind, err.Retry = ErrInvalid, RetryNever
	default:
		err.Kind, err.Retry = ErrRefused, RetryNever
		if answer.RetryAfter > 0 {
			err.Retry, err.After = RetryAfter, answer.RetryAfter
		}
	}
	return err
}

// orNil converts for an exported function, where a nil *Error must become a nil error.
func (e *Error) orNil() error {
	if e == nil {
		return nil
	}
	return e
}
