// Package wire writes and reads the lines of the native protocol.
//
// docs/protocol.md describes them, and tests/vectors/wire.txt has examples with their meaning. No error of
// this package repeats a line, because a line may have a lease id or an access token.
package wire

import (
	"bytes"
	"encoding/base64"
	"strconv"
	"time"
)

const (
	// LineBytesMax is the longest request, without its end, unless it lists a pool.
	LineBytesMax = 4096
	// PoolLineBytesMax is the longest request that lists a pool.
	PoolLineBytesMax = 64 << 10
	// AnswerBytesMax is the longest answer. A grant may name all members of a pool.
	AnswerBytesMax = PoolLineBytesMax + LineBytesMax
	// TimeMax is far above every limit of a policy, and low enough that sums of times don't overflow.
	TimeMax = 10 * 365 * 24 * time.Hour
	// WaitMax is the longest wait that is sent. No process lives that long, so a longer one has no limit.
	WaitMax = 20 * TimeMax

	// SecretBytes is how many random bytes the secret of a session has, and a guard.
	SecretBytes = 16
	// SessionIDBytesMax is the longest id of a session.
	SessionIDBytesMax = 16

	// Version is the version of the protocol that this client speaks.
	Version = 3
)

// An Op is the letter of a request.
type Op byte

// The requests of a client.
const (
	Acquire  Op = 'A'
	Renew    Op = 'N'
	Release  Op = 'R'
	Transfer Op = 'X'
	Cancel   Op = 'C'
	Query    Op = 'Q'
	Hello    Op = 'H'
	Ping     Op = 'P'

	Begin Op = 'B' // a session
	Keep  Op = 'K'
	List  Op = 'I'
	End   Op = 'F'

	noOp Op = '?' // in an answer: the line is about no request, or the node couldn't read it
)

func (op Op) hasKey() bool {
	return op == Acquire || op == Renew || op == Release || op == Transfer || op == Cancel || op == Query
}

// GivesUp reports whether the request ends a lease or a wait.
func (r *Request) GivesUp() bool { return r.Op == Release || r.Op == Transfer || r.Op == Cancel }

// A Request has the fields of all operations. Each uses its own.
type Request struct {
	Op  Op
	Key string // the resource

	Owner, RequestID string        // Acquire, Cancel, Transfer; Begin has only an owner
	TTL              time.Duration // Acquire without Session, Begin; Renew and Transfer: zero keeps that of the lease
	LockDelay        time.Duration // Acquire
	Metadata         string        // Acquire
	Try              bool          // Acquire: don't wait at all
	Wait             time.Duration // Acquire without Try: at least 1 ms, or zero for no limit
	Kind             *Kind         // Acquire: nil for one exclusive lock
	Job              *Job          // Acquire: nil unless it starts a job
	LeaseID          string        // Renew, Release, Transfer
	Close            time.Duration // Release: until how long after the grant the resource stays closed
	Done             bool          // Release: the run of a job has succeeded
	Cause            string        // Release: why the run of a job has failed
	Caller           string        // Transfer: empty for the client's own
	AccessToken      string        // Hello
	Session          *Session      // Begin, Keep, List, End; Acquire and Release: nil outside a session
	After            uint64        // List: the last token of the page before, or zero
}

// A Session has the values that name a session in requests.
type Session struct {
	ID     string // Begin has none
	Secret string
	Guard  string // Begin: empty without a guardian
}

// A Kind says how an acquire differs from that of one exclusive lock. It does so in one way only.
type Kind struct {
	Shared             bool
	Permits, PermitsOf int
	Also               []string // the resources besides the key
	Any                int      // how many of the resources it needs, if they are a pool
}

// A Job is the schedule of a start. It has one of Cron, Every and AtLeast.
type Job struct {
	Cron, TZ       string
	Every, AtLeast time.Duration
	Attempts       int            // zero for the cluster's default
	RetryAfter     *time.Duration // nil for the cluster's default
	Again          bool
	Terminal       bool // with Every: a person may have started the process
}

// Append appends the request's line, with its end.
func (r *Request) Append(b []byte, tag uint64) []byte {
	b = append(b, byte(r.Op))
	if r.Op.hasKey() {
		b = appendText(b, " ", r.Key)
	}
	switch r.Op {
	case Acquire:
		if r.Session == nil {
			b = appendSeconds(b, " ", r.TTL)
		} else {
			b = append(b, " -"...)
		}
		if r.Try {
			b = append(b, " try"...)
		} else {
			b = appendSeconds(b, " ", r.Wait)
		}
		b = appendText(b, " req=", r.RequestID)
		b = appendText(b, " owner=", r.Owner)
		b = appendSecondsIfAny(b, " delay=", r.LockDelay)
		b = r.Job.append(b)
		if r.Metadata != "" {
			b = base64.RawURLEncoding.AppendEncode(append(b, " meta="...), []byte(r.Metadata))
		}
		b = r.Kind.append(b)
		b = r.Session.appendNamed(b)
	case Renew:
		b = appendText(b, " ", r.LeaseID)
		b = appendSecondsIfAny(b, " ", r.TTL)
	case Release:
		b = appendText(b, " ", r.LeaseID)
		b = appendSecondsIfAny(b, " close=", r.Close)
		b = appendFlag(b, " done=true", r.Done)
		b = appendTextIfAny(b, " cause=", r.Cause)
		b = r.Session.appendNamed(b)
	case Transfer:
		b = appendText(b, " ", r.LeaseID)
		b = appendSecondsIfAny(b, " ", r.TTL)
		b = appendText(b, " owner=", r.Owner)
		b = appendTextIfAny(b, " caller=", r.Caller)
		b = appendText(b, " req=", r.RequestID)
	case Cancel:
		b = appendText(b, " ", r.RequestID)
		b = appendText(b, " owner=", r.Owner)
	case Begin:
		b = appendText(b, " ", r.Session.Secret)
		b = appendSeconds(b, " ", r.TTL)
		b = appendText(b, " owner=", r.Owner)
		b = appendTextIfAny(b, " guard=", r.Session.Guard)
	case Keep, List, End:
		b = appendText(b, " ", r.Session.ID)
		b = appendText(b, " ", r.Session.Secret)
		if r.After > 0 {
			b = strconv.AppendUint(append(b, " after="...), r.After, 10)
		}
	case Hello:
		b = appendText(b, " ", strconv.Itoa(Version))
		b = appendTextIfAny(b, " token=", r.AccessToken)
	}
	b = strconv.AppendUint(append(b, " #"...), tag, 10)
	return append(b, '\n')
}

func (s *Session) appendNamed(b []byte) []byte {
	if s == nil {
		return b
	}
	return appendText(appendText(b, " session=", s.ID), " secret=", s.Secret)
}

func (j *Job) append(b []byte) []byte {
	if j == nil {
		return b
	}
	b = appendTextIfAny(b, " cron=", j.Cron)
	b = appendTextIfAny(b, " tz=", j.TZ)
	b = appendSecondsIfAny(b, " every=", j.Every)
	b = appendSecondsIfAny(b, " at_least=", j.AtLeast)
	if j.Attempts > 0 {
		b = strconv.AppendInt(append(b, " attempts="...), int64(j.Attempts), 10)
	}
	if j.RetryAfter != nil {
		b = appendSeconds(b, " retry_after=", *j.RetryAfter)
	}
	b = appendFlag(b, " again=true", j.Again)
	return appendFlag(b, " terminal=true", j.Terminal)
}

func (k *Kind) append(b []byte) []byte {
	switch {
	case k == nil:
	case k.Shared:
		b = append(b, " mode=shared"...)
	case k.PermitsOf > 0:
		b = strconv.AppendInt(append(b, " permits="...), int64(k.Permits), 10)
		b = strconv.AppendInt(append(b, '/'), int64(k.PermitsOf), 10)
	default:
		if k.Any > 0 {
			b = strconv.AppendInt(append(b, " any="...), int64(k.Any), 10)
		}
		prefix := " also="
		for _, resource := range k.Also {
			b, prefix = appendText(b, prefix, resource), ","
		}
	}
	return b
}

func appendFlag(b []byte, field string, isSet bool) []byte {
	if !isSet {
		return b
	}
	return append(b, field...)
}

func appendTextIfAny(b []byte, prefix, text string) []byte {
	if text == "" {
		return b
	}
	return appendText(b, prefix, text)
}

func appendText(b []byte, prefix, text string) []byte {
	const digits = "0123456789ABCDEF"
	b = append(b, prefix...)
	for _, c := range []byte(text) {
		if c <= ' ' || c == 0x7f || c == '%' || c == '=' || c == '#' || c == ',' {
			b = append(b, '%', digits[c>>4], digits[c&15])
		} else {
			b = append(b, c)
		}
	}
	return b
}

func appendSecondsIfAny(b []byte, prefix string, d time.Duration) []byte {
	if d < time.Millisecond {
		return b
	}
	return appendSeconds(b, prefix, d)
}

func appendSeconds(b []byte, prefix string, d time.Duration) []byte {
	b = strconv.AppendInt(append(b, prefix...), int64(d/time.Second), 10)
	if ms := d.Milliseconds() % 1000; ms > 0 {
		b = bytes.TrimRight(append(b, '.', '0'+byte(ms/100), '0'+byte(ms/10%10), '0'+byte(ms%10)), "0")
	}
	return b
}
