// This file defines the answers that a node can send.

package wire

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

const (
	// Pause is the time between two tries when a node names no shorter one.
	Pause = 200 * time.Millisecond

	tokenMax     = 1<<53 - 1
	leaseIDBytes = 22
)

// A Result is the type of an answer.
type Result byte

// The results. An acquire that ends with H, T or C is Refused, with the code that HTTP has for it.
const (
	Unknown   Result = 0 // of a later version; nothing of its line is read, not even the tag
	Granted   Result = 'A'
	Renewed   Result = 'N'
	Released  Result = 'R'
	Cancelled Result = 'C'
	Status    Result = 'Q'
	Moved     Result = 'M'
	Welcome   Result = 'W'
	Pong      Result = 'P'
	Ended     Result = 'L'
	Refused   Result = 'E'
	Begun     Result = 'B'
	Kept      Result = 'K'
	Listed    Result = 'I'
	Finished  Result = 'F' // the answer to End
	Members   Result = 'U'
)

// An Answer has the fields of all results. One that its line doesn't have is zero.
type Answer struct {
	Result   Result
	Op       Op
	Tagged   bool
	Final    bool
	Repeated bool // an earlier call was granted the lease or released it, or the request was cancelled before
	Tag      uint64
	Key      string

	Token, Epoch uint64 // the lease's own, and what a fence is shown
	LeaseID      string
	Remaining    time.Duration
	Queue        int

	LostCount uint64        // changes when a lease of the session ends other than by its holder's release
	EndAge    time.Duration // of a grant in a session: the session's age at the lease's hold limit

	*Details // never nil; most grants, renewals and releases share one, which must not be changed
}

// Details are the fields that the frequent results don't have. They are apart to keep those answers small.
type Details struct {
	Holder, Metadata   string
	HeldFor, LockDelay time.Duration
	Held, Closed       bool

	Mode                            string
	Holders, PermitsUsed, PermitsOf int
	InTheWay                        string    // of the resources of a refused acquire
	Members                         []string  // what a grant has got of a pool
	ScheduledAt                     time.Time // of a grant for the run of a calendar

	Version         uint64
	Cluster, Leader string
	Federation      string   // empty unless the cluster is a cell
	BestEffort      bool     // the cluster serves without a quorum
	Addresses       []string // of the members, without the malformed ones
	Announcement    Announcement

	SessionID string
	Age       time.Duration // of the session
	Tokens    []uint64      // one page of the session's leases
	More      bool          // another page follows

	Code, Detail string
	MaybeApplied bool
	RetryAfter   time.Duration
	Redirect     *Redirect // nil unless another cell owns the resource
	reason       string
}

// An Announcement names the leader that a node knows. It is zero if the node has named none.
type Announcement struct {
	Leader string
	Term   uint64
	Here   bool // the node itself leads and serves; the client may know it under another address
}

var noDetails Details

// IsAbout reports whether the answer can belong to the request.
func (a *Answer) IsAbout(r *Request) bool {
	return a.Op == r.Op && a.Key == r.Key || a.Op == noOp && a.Result == Refused
}

// IsUsableGrant reports whether the answer is a grant whose tokens and lease id can be ones.
func (a *Answer) IsUsableGrant() bool {
	return a.Result == Granted && IsLease(a.LeaseID, a.Token, a.Epoch)
}

// IsLease reports whether the values can be those of a lease.
func IsLease(leaseID string, token, epoch uint64) bool {
	return len(leaseID) == leaseIDBytes && isToken(token) && isToken(epoch)
}

// IsUsableStatus reports whether the answer is a status that names the holder, if there is one.
func (a *Answer) IsUsableStatus() bool {
	return a.Result == Status && (!a.Held || a.Holder != "" && isToken(a.Token))
}

func isToken(n uint64) bool { return 1 <= n && n <= tokenMax }

// Passing reports whether the answer is a refusal that decides nothing, so that the same request is
// sent again after [Answer.Pause].
func (a *Answer) Passing() bool {
	switch a.Code {
	case "no_leader", "no_quorum", "overloaded", "storage_low", "peer_unreachable", "not_enabled", "superseded":
		return true
	case "invalid", "out_of_policy", "tls_required", "unauthenticated", "forbidden", "held", "lock_delay",
		"timed_out", "cancelled", "lease_ended", "not_holder", "request_id_reused", "over_limit", "rate_limited",
		"other_mode", "closed", "waiters_ahead", "done", "attempts_used", "other_schedule":
		return false
	default:
		// This is outcome_unknown, or a code of a later version. An acquire has its own time limit for a move.
		return a.MaybeApplied || a.IsMoving() && a.Op != Acquire
	}
}

// IsMoving reports whether the answer says that the resource is moving to another cell.
func (a *Answer) IsMoving() bool { return a.Code == "not_ready" && a.reason == "moving" }

// Pause returns the time from a passing refusal to the next try.
func (a *Answer) Pause() time.Duration { return min(cmp.Or(a.RetryAfter, Pause), Pause) }

// Ending returns how the lease has ended, or "" if the answer doesn't say that it has.
func (a *Answer) Ending() string {
	switch ended := a.Result == Ended || a.Code == "lease_ended"; {
	case ended && isEnding(a.reason):
		return a.reason
	case ended && sessionEndings[a.reason] != "":
		return sessionEndings[a.reason]
	case ended || a.Code == "not_holder":
		return "unknown"
	default:
		return ""
	}
}

// sessionEndings maps the end of a session to the end of its leases.
var sessionEndings = map[string]string{
	"session_expired": "expired", "session_exited": "expired", "session_forced": "forced", "session_released": "released",
}

// EndsSession reports whether the answer says that the request's session can't be used any more.
func (a *Answer) EndsSession() bool {
	return a.Ending() != "" &&
		(strings.HasPrefix(a.reason, "session_") || a.reason == "unknown_session" || a.reason == "wrong_secret")
}

func isEnding(word string) bool {
	return word == "released" || word == "expired" || word == "forced" || word == "abandoned" || word == "transferred"
}

// Explain returns a refusal in words for people.
func (a *Answer) Explain() string {
	switch {
	case a.Detail != "":
		return a.Code + ": " + a.Detail
	case a.Code == "held":
		return fmt.Sprintf("%s is held by %q under fencing token %d for another %v",
			cmp.Or(a.InTheWay, a.Key), a.Holder, a.Token, a.Remaining)
	case a.Code == "timed_out":
		return "the wait was over before " + a.Key + " was free"
	case a.Code == "cancelled":
		return "the request was cancelled, or its client stayed away for too long"
	default:
		return a.Code
	}
}
