// A TCP connection to the first address of a name that answers.
//
// A net.Dialer tries the addresses of one family strictly in turn, so the first dead one would use
// up all the time.

package links

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

const (
	// lookupWithin has room for a resolver's second try, which usually comes after 5 s.
	lookupWithin  = 10 * time.Second
	connectWithin = time.Second
	// staggerMax is how long one address is tried alone before the next one is tried too.
	staggerMax = 250 * time.Millisecond
)

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

type lookupFunc func(ctx context.Context, host string) ([]net.IPAddr, error)

// dial returns a connection with TCP_NODELAY, as package net makes all of them.
func dial(ctx context.Context, address string, lookUp lookupFunc) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ips, err := within(ctx, lookupWithin, "no address for its name", func(ctx context.Context) ([]net.IPAddr, error) {
		return lookUp(ctx, host)
	})
	if err != nil {
		return nil, err
	}
	return within(ctx, connectWithin, "no connection", func(ctx context.Context) (net.Conn, error) {
		return dialFirst(ctx, alternate(ips, port), new(net.Dialer).DialContext)
	})
}

// within gives one step its own time limit.
func within[T any](
	ctx context.Context, limit time.Duration, missing string, step func(context.Context) (T, error),
) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	result, err := step(ctx)
	// This error isn't wrapped, or a caller would take the deadline for that of its own context.
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("%s within %v", missing, limit)
	}
	return result, err
}

// alternate orders addresses so that IPv6 and IPv4 take turns, the family of the first one first.
func alternate(ips []net.IPAddr, port string) []string {
	var same, other, all []string
	for _, ip := range ips {
		if address := net.JoinHostPort(ip.String(), port); (ip.IP.To4() == nil) == (ips[0].IP.To4() == nil) {
			same = append(same, address)
		} else {
			other = append(other, address)
		}
	}
	for ; len(same) > 0; same, other = other, same[1:] {
		all = append(all, same[0])
	}
	return append(all, other...)
}

// dialFirst returns when all of its tries have ended, with the connection that was made first.
func dialFirst(ctx context.Context, addresses []string, dial dialFunc) (first net.Conn, err error) {
	if len(addresses) == 0 {
		return nil, errors.New("the name has no address")
	}
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stagger := time.NewTicker(min(staggerMax, connectWithin/time.Duration(len(addresses))))
	defer stagger.Stop()
	for started, ended := 0, 0; ; {
		if first == nil && started < len(addresses) {
			address := addresses[started]
			started++
			go func() {
				conn, err := dial(ctx, "tcp", address)
				results <- result{conn, err}
			}()
		}
		if ended == started {
			return first, err
		}
		select {
		case <-stagger.C:
		case r := <-results:
			ended++
			if first == nil {
				first, err = r.conn, r.err
			} else if r.err == nil {
				r.conn.Close()
			}
			if first != nil {
				cancel()
			}
		}
	}
}
