// This file finds a node that serves a read of the HTTP API, and turns refusals into errors.

package kunci

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/wire"
)

const (
	// silenceMax is longer than the 10 s after which a node sends a comment on an idle stream.
	silenceMax = 15 * time.Second
	// jsonBytesMax has room for a full page of a list, even if each byte of its metadata is escaped.
	jsonBytesMax = 16 << 20
)

// A reading is the requests of one list or watch. All go to one cluster, since a revision means nothing in another.
type reading struct {
	links.Get
	client   *Client
	pool     *links.Pool // of the cell that is asked, which forwards to the others
	servedBy string      // the address that answered last
	avoid    string      // the address that is tried last
}

func (c *Client) newReading(path, prefix string) *reading {
	get := links.Get{Path: path, Query: url.Values{}, Cluster: c.cells.best(nil).pool.Cluster(), SilenceMax: c.silenceMax}
	if prefix != "" {
		get.Query.Set("prefix", prefix)
	}
	return &reading{Get: get, client: c}
}

// fetch asks the nodes in turn until take accepts a body, a node refuses, or the retry timeout is over. take has to
// close the body.
func (r *reading) fetch(ctx context.Context, take func(io.ReadCloser) error) (failure *Error) {
	for began := time.Now(); failure == nil || time.Since(began) < r.client.retryTimeout; sleep(ctx, wire.Pause) {
		r.pool = r.client.cells.best(nil).pool
		addresses := r.pool.Addresses()
		if len(addresses) == 0 {
			failure = cmp.Or(failure, unreachable(links.ErrNoneLeft, NotApplied))
		}
		if i := slices.Index(addresses, r.avoid); i >= 0 {
			addresses = append(slices.Delete(addresses, i, i+1), r.avoid)
		}
		for _, address := range addresses {
			switch err := r.ask(ctx, address, take); {
			case ctx.Err() != nil:
				return interrupted(ctx, NotApplied)
			case !isOutage(err):
				return err
			case failure == nil || err.Kind == ErrUnavailable:
				failure = err
			}
		}
	}
	return failure
}

func isOutage(err *Error) bool {
	return err != nil && (err.Kind == ErrUnreachable || err.Kind == ErrUnavailable)
}

func (r *reading) ask(ctx context.Context, address string, take func(io.ReadCloser) error) *Error {
	failed := func(cause any) *Error {
		// The cause isn't wrapped, or a caller would take a timeout for that of its own context.
		return unreachable(fmt.Errorf("GET %s at %s: %v", r.Path, address, cause), NotApplied)
	}
	response, err := r.pool.Get(ctx, address, &r.Get)
	if err != nil {
		return failed(err)
	}
	cluster := response.Header.Get(links.ClusterHeader)
	if response.StatusCode == http.StatusOK {
		if err := take(response.Body); err != nil {
			return failed(err)
		}
		r.servedBy, r.Cluster = address, cmp.Or(r.Cluster, cluster)
		return nil
	}
	var refusal problem
	switch err := decodeBody(response.Body, &refusal); {
	case err != nil || refusal.Code == "":
		return failed(response.Status + "; check that it is a kunci node")
	case cluster != "" && cluster != r.Cluster && r.pool.IsConnectedTo(r.Cluster):
		return failed("it belongs to another cluster")
	default:
		return refusal.asError()
	}
}

func decodeBody(body io.ReadCloser, into any) error {
	defer body.Close()
	return json.NewDecoder(io.LimitReader(body, jsonBytesMax)).Decode(into)
}

// A problem is a refusal of the HTTP API.
type problem struct {
	Status       int
	Code, Detail string
	RetryAfterMs milliseconds
}

func (p problem) asError() *Error {
	details := wire.Details{Code: p.Code, Detail: p.Detail, RetryAfter: p.RetryAfterMs.duration()}
	err := refused(&wire.Answer{Result: wire.Refused, Details: &details})
	if p.Status == http.StatusServiceUnavailable {
		err.Kind, err.Retry, err.After = ErrUnavailable, RetryAfter, cmp.Or(err.After, wire.Pause)
	}
	return err
}

type milliseconds int64

func (ms milliseconds) duration() time.Duration { return time.Duration(ms) * time.Millisecond }
