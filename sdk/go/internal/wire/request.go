// Package wire writes and reads the lines of the native protocol.
//
// docs/protocol.md describes them, and docs/wire.txt has examples with their meaning. No error of
// this package repeats a line, because a line may have a lease id or an access token.
package wire

import (
	"bytes"
	"strconv"
	"time"
)

const (
	// LineBytesMax is the longest line, without its end.
	LineBytesMax = 4096
	// TimeMax is far above every limit of a policy, and low enough that sums of times don't overflow.
	TimeMax = 10 * 365 * 24 * time.Hour

	// version 2 has the L line.
	version = "2"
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

	noOp Op = '?' // in an answer: the line is about no request, or the node couldn't read it
)

func (op Op) hasKey() bool { return op != Hello && op != Ping && op != noOp }

// A Request has the fields of all operations. Each uses its own.
type Request struct {
	Op  Op
	Key string // the resource

	Owner, RequestID string        // Acquire, Cancel, Transfer
	TTL              time.Duration // Acquire; Renew and Transfer: zero keeps that of the lease
	LockDelay        time.Duration // Acquire
	Try              bool          // Acquire: don't wait at all
	Wait             time.Duration // Acquire without Try: at least 1 ms, or zero for no limit
	Kind             *Kind         // Acquire: nil for one exclusive lock
	LeaseID          string        // Renew, Release, Transfer
	Close            time.Duration // Release: until how long after the grant the resource stays closed
	Caller           string        // Transfer: empty for the client's own
	AccessToken      string        // Hello
}

// A Kind says how an acquire differs from that of one exclusive lock. It does so in one way only.
type Kind struct {
	Shared             bool
	Permits, PermitsOf int
	Also               []string // the resources besides the key
}

// Append appends the request's line, with its end.
func (r *Request) Append(b []byte, tag uint64) []byte {
	b = append(b, byte(r.Op))
	if r.Op.hasKey() {
		b = appendText(b, " ", r.Key)
	}
	switch r.Op {
	case Acquire:
		b = appendSeconds(b, " ", r.TTL)
		if r.Try {
			b = append(b, " try"...)
		} else {
			b = appendSeconds(b, " ", r.Wait)
		}
		b = appendText(b, " req=", r.RequestID)
		b = appendText(b, " owner=", r.Owner)
		b = appendSecondsIfAny(b, " delay=", r.LockDelay)
		b = r.Kind.append(b)
	case Renew:
		b = appendText(b, " ", r.LeaseID)
		b = appendSecondsIfAny(b, " ", r.TTL)
	case Release:
		b = appendText(b, " ", r.LeaseID)
		b = appendSecondsIfAny(b, " close=", r.Close)
	case Transfer:
		b = appendText(b, " ", r.LeaseID)
		b = appendSecondsIfAny(b, " ", r.TTL)
		b = appendText(b, " owner=", r.Owner)
		if r.Caller != "" {
			b = appendText(b, " caller=", r.Caller)
		}
		b = appendText(b, " req=", r.RequestID)
	case Cancel:
		b = appendText(b, " ", r.RequestID)
		b = appendText(b, " owner=", r.Owner)
	case Hello:
		b = appendText(b, " ", version)
		if r.AccessToken != "" {
			b = appendText(b, " token=", r.AccessToken)
		}
	}
	b = strconv.AppendUint(append(b, " #"...), tag, 10)
	return append(b, '\n')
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
		prefix := " also="
		for _, resource := range k.Also {
			b, prefix = appendText(b, prefix, resource), ","
		}
	}
	return b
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
