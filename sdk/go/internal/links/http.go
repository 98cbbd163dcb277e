// This file sends HTTP requests to the pool's nodes, with its TLS files and access token.

package links

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// ClusterHeader has the id of the cluster that a request is meant for, or that has answered.
const ClusterHeader = "Kunci-Cluster"

const headWithin = 5 * time.Second

// A Get is a request that changes nothing.
type Get struct {
	Path       string
	Query      url.Values
	Cluster    string        // any other refuses the request; empty for any
	SilenceMax time.Duration // how long one read of the body may take
}

// Addresses returns the addresses that a request may try, the best first.
func (p *Pool) Addresses() (addresses []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var tried []*link
	for l := p.pick(nil); l != nil; l = p.pick(tried) {
		if tried = append(tried, l); !slices.Contains(addresses, l.address) {
			addresses = append(addresses, l.address)
		}
	}
	return addresses
}

// IsConnectedTo reports whether a node of that cluster is connected.
func (p *Pool) IsConnectedTo(cluster string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cluster == cluster && p.anyIsUp()
}

// Get sends the request on a connection of its own, and once more if the node refuses a token that was replaced.
func (p *Pool) Get(ctx context.Context, address string, get *Get) (*http.Response, error) {
	shown := p.config.Token.current()
	response, err := p.send(ctx, address, get, shown)
	if err == nil && response.StatusCode == http.StatusUnauthorized && p.config.Token.replaced(shown) {
		response.Body.Close()
		return p.send(ctx, address, get, p.config.Token.current())
	}
	return response, err
}

func (p *Pool) send(ctx context.Context, address string, get *Get, token string) (*http.Response, error) {
	query := strings.ReplaceAll(get.Query.Encode(), "+", "%20")
	request := http.Request{
		URL: &url.URL{Scheme: "http", Host: address, Path: get.Path, RawQuery: query}, Header: http.Header{},
	}
	if p.config.TLS != nil {
		request.URL.Scheme = "https"
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	if get.Cluster != "" {
		request.Header.Set(ClusterHeader, get.Cluster)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	// The context that a transport dials with outlasts the request.
	dial := func(context.Context, string, string) (net.Conn, error) { return p.dialHTTP(ctx, address) }
	// A bare transport uses no proxy and follows no redirect.
	transport := http.Transport{
		DialContext: dial, DialTLSContext: dial, DisableKeepAlives: true, ResponseHeaderTimeout: headWithin,
	}
	response, err := transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		cancel(nil)
		return nil, explainTLS(err)
	}
	response.Body = &timedBody{response.Body, get.SilenceMax, cancel}
	return response, nil
}

func (p *Pool) dialHTTP(ctx context.Context, address string) (net.Conn, error) {
	socket, err := dial(ctx, address, net.DefaultResolver.LookupIPAddr)
	if err != nil || p.config.TLS == nil {
		return socket, err
	}
	context.AfterFunc(ctx, func() { socket.Close() })
	if err := socket.SetDeadline(time.Now().Add(headWithin)); err != nil {
		return nil, err
	}
	conn, err := p.config.TLS.secure(socket, address, "http/1.1")
	if err != nil {
		return nil, err
	}
	return conn, socket.SetDeadline(time.Time{})
}

// A timedBody ends its request when one read takes too long.
type timedBody struct {
	body   io.ReadCloser
	limit  time.Duration
	cancel context.CancelCauseFunc
}

func (b *timedBody) Read(into []byte) (int, error) {
	timer := time.AfterFunc(b.limit, func() { b.cancel(fmt.Errorf("silent for %v", b.limit)) })
	defer timer.Stop()
	return b.body.Read(into)
}

func (b *timedBody) Close() error {
	b.cancel(nil)
	return b.body.Close()
}
