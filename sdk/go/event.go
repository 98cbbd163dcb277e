// This file defines the cluster's events, and reads them from a stream of Server-Sent Events.

package kunci

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"time"
)

// An Event is one change in the cluster. A field that its kind doesn't have is zero.
type Event struct {
	Revision uint64 // its number in the cluster's history; each cell of a federation counts for itself
	Cursor   string // its place in this watch, for Client.WatchAfterCursor

	// Kind is "granted", "released", "expired", "forced", "abandoned" or "transferred" for a lease, and "queued",
	// "timed_out", "cancelled" or "dropped" for a waiter. The HTTP API documents the rest. A later cluster may add more.
	Kind string

	Resource string
	Owner    string
	Token    uint64        // the lease's own, as Lock.GrantToken returns it
	TTL      time.Duration // of a lease that began
	To       string        // the owner that a lease was transferred to
	Reason   string        // why an operator ended a lease or closed a resource
	JSON     string        // the whole event as the node sent it, with the rarer fields

	_ struct{} // rules out unkeyed literals, so that fields can be added
}

// A message is one Server-Sent Event. Without data, it only reports progress.
type message struct{ id, name, data string }

// readMessage returns only whole messages, so a stream that breaks inside one resumes before it.
func readMessage(lines *bufio.Scanner) (message, error) {
	var m message
	for lines.Scan() {
		if lines.Text() == "" && m != (message{}) {
			m.data = strings.TrimSuffix(m.data, "\n")
			return m, nil
		}
		field, value, _ := strings.Cut(lines.Text(), ":")
		switch value = strings.TrimPrefix(value, " "); field {
		case "id":
			m.id = value
		case "event":
			m.name = value
		case "data":
			if m.data += value + "\n"; len(m.data) > bufio.MaxScanTokenSize {
				return message{}, bufio.ErrTooLong
			}
		}
	}
	return message{}, cmp.Or(lines.Err(), io.ErrUnexpectedEOF)
}

// event returns the event in a message with data, or the refusal with which the node ends the stream.
func (m message) event() (Event, *Error) {
	if m.name == "compacted" || m.name == "forbidden" {
		refusal := problem{Code: m.name}
		json.Unmarshal([]byte(m.data), &refusal) // without a detail, the code has to do
		return Event{}, refusal.asError()
	}
	var body struct {
		Revision, FencingToken            uint64
		Kind, Resource, Owner, To, Reason string
		TTLMs                             milliseconds
	}
	if err := json.Unmarshal([]byte(m.data), &body); err != nil {
		return Event{}, unreadableEvent(err)
	} else if body.Kind == "" {
		return Event{}, unreadableEvent(errors.New("it has no kind"))
	}
	return Event{
		Revision: body.Revision, Cursor: m.id, Kind: body.Kind, Resource: body.Resource, Owner: body.Owner,
		Token: body.FencingToken, TTL: body.TTLMs.duration(), To: body.To, Reason: body.Reason, JSON: m.data,
	}, nil
}

func unreadableEvent(cause error) *Error {
	return &Error{
		Kind: ErrRefused, Certainty: NotApplied, Retry: RetryNever, causes: []error{cause},
		detail: "an event can't be read: " + cause.Error() + "; check that client and node are compatible",
	}
}
