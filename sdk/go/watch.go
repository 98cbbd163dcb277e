// This file follows the cluster's events. A broken stream goes on at another node, after the last event.

package kunci

import (
	"bufio"
	"context"
	"errors"
	"io"
	"strconv"

	"kunci.example/kunci-client/internal/wire"
)

// A Watch is the sequence of a cluster's events. Only one goroutine at a time may call Next.
type Watch struct {
	ctx     context.Context
	cancel  context.CancelFunc
	reading *reading // its parameter "after" is the last cursor that was read
	body    io.Closer
	lines   *bufio.Scanner
	err     *Error
}

// Watch follows the events of the resources whose names begin with prefix; with "" also those of the whole cluster. The
// watch has every event that happens after this call returns. It lasts until ctx ends, or it or the client is closed.
//
// The errors are those of [Client.List].
func (c *Client) Watch(ctx context.Context, prefix string) (*Watch, error) {
	return c.watch(ctx, c.newReading("/events", prefix))
}

// WatchAfter is like [Client.Watch], but begins after the revision of a list or an event. It can also fail as
// [Watch.Next] does. A prefix that spans several cells of a federation needs [Client.WatchAfterCursor].
func (c *Client) WatchAfter(ctx context.Context, prefix string, revision uint64) (*Watch, error) {
	return c.WatchAfterCursor(ctx, prefix, strconv.FormatUint(revision, 10))
}

// WatchAfterCursor is like [Client.WatchAfter] for the cursor of [Client.ListWithCursor] or of an [Event].
func (c *Client) WatchAfterCursor(ctx context.Context, prefix, cursor string) (*Watch, error) {
	if cursor == "" {
		return nil, invalid(errors.New("the cursor is empty: pass that of a list or an event, or call Watch"))
	}
	r := c.newReading("/events", prefix)
	r.Query.Set("after", cursor)
	return c.watch(ctx, r)
}

func (c *Client) watch(ctx context.Context, r *reading) (*Watch, error) {
	ctx, done, err := c.life.call(ctx)
	if err != nil {
		return nil, err
	}
	w := &Watch{reading: r}
	w.ctx, w.cancel = context.WithCancel(ctx)
	context.AfterFunc(w.ctx, done)
	if err := r.fetch(w.ctx, w.begin); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// Next waits for the next event. When a connection breaks or is silent for 15 s, it goes on at any node, without a gap
// or a repeat, however long the outage is.
//
// An error is final. It is [ErrCancelled], [ErrTimedOut] or [ErrClosed] when the program has ended the watch, or
// [ErrRefused] with a code such as
//
//   - "compacted": the cluster doesn't retain the next event any more, or names have moved to another cell; list
//     again, and watch from there,
//   - "other_history": another cluster answers, or this one hasn't reached the revision,
//   - "unauthenticated" or "forbidden": the client may not read these events.
func (w *Watch) Next() (Event, error) {
	for w.err == nil {
		switch m, err := readMessage(w.lines); {
		case w.ctx.Err() != nil:
			w.err = interrupted(w.ctx, NotApplied)
		case errors.Is(err, bufio.ErrTooLong):
			w.err = unreadableEvent(err)
		case err != nil || m.name == "unauthenticated":
			// After a refused token, the next stream sends a newer one from its file, or is refused.
			w.err = w.resume()
		case m.data == "":
			w.pass(m)
		default:
			var event Event
			if event, w.err = m.event(); w.err == nil {
				w.pass(m)
				return event, nil
			}
		}
	}
	w.Close()
	return Event{}, w.err
}

// Close ends the watch, and a call of Next that waits. Any goroutine may call it, also more than once.
func (w *Watch) Close() { w.cancel() }

// begin takes a new stream. It reads the revision at which the first begins, or a second would skip events.
func (w *Watch) begin(body io.ReadCloser) error {
	w.body, w.lines = body, bufio.NewScanner(body)
	if w.reading.Query.Has("after") {
		return nil
	}
	m, err := readMessage(w.lines)
	if err == nil && (m.id == "" || m.data != "") {
		err = errors.New("the stream doesn't begin with its revision; check that it is a kunci node")
	}
	if err != nil {
		body.Close()
		return err
	}
	w.pass(m)
	return nil
}

// pass makes the next stream begin after m.
func (w *Watch) pass(m message) {
	if m.id != "" {
		w.reading.Query.Set("after", m.id)
	}
}

func (w *Watch) resume() *Error {
	w.body.Close()
	w.reading.avoid = w.reading.servedBy
	for {
		sleep(w.ctx, wire.Pause)
		if err := w.reading.fetch(w.ctx, w.begin); !isOutage(err) {
			return err
		}
	}
}
