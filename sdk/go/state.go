// The states of a lock, and the reasons of a loss.

package kunci

// A State says whether a lock is held.
type State string

// The states of a lock. An uncertain lock is held again when a renewal is answered.
const (
	Held      State = "held"      // no lease that conflicts with this one can have been granted
	Uncertain State = "uncertain" // still held, but renewals are failing: start no new work
	Lost      State = "lost"      // not held, and never again; another client may hold the resource
)

// A Reason says why a lock isn't held any more.
type Reason string

// The reasons for a loss. A later release may add more.
const (
	ReasonDeadline    Reason = "deadline"    // no renewal was answered before the client's own deadline
	ReasonHoldLimit   Reason = "hold_limit"  // the policy's maximum hold time is reached
	ReasonReleased    Reason = "released"    // the lease was released
	ReasonExpired     Reason = "expired"     // the cluster says that its time ran out
	ReasonForced      Reason = "forced"      // an operator ended it
	ReasonAbandoned   Reason = "abandoned"   // the cluster ended it, since its grant reached no client
	ReasonTransferred Reason = "transferred" // it was transferred to another holder
	ReasonFenced      Reason = "fenced"      // a database has seen a newer token; only in the error of a fence
	ReasonUnknown     Reason = "unknown"     // it ended long ago, or belongs to another cluster
)

// certainty is Unknown after a loss by the client's own clock, since the cluster may still count the
// lease as current.
func (r Reason) certainty() Certainty {
	if r == ReasonDeadline || r == ReasonHoldLimit {
		return Unknown
	}
	return NotApplied
}

func (r Reason) explain() string {
	switch r {
	case ReasonDeadline:
		return "no renewal was answered before its deadline"
	case ReasonHoldLimit:
		return "the policy's limit on holding it is reached"
	case ReasonReleased:
		return "it was released"
	case ReasonExpired:
		return "it has expired"
	case ReasonForced:
		return "an operator ended it"
	case ReasonAbandoned:
		return "it was ended because its grant reached no client in time"
	case ReasonTransferred:
		return "it was transferred"
	case ReasonFenced:
		return "the database has admitted a newer fencing token"
	default:
		return "the cluster doesn't know it"
	}
}
