// A node that answers what a test tells it to.

package kunci_test

import (
	"bufio"
	"cmp"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

const (
	leaseID = "G1GPxVcMJ92LkGzjRBtnGQ"
	welcome = "W H version=3 cluster=c1 #0\n"
	grant   = "A A KEY token=7 lease=" + leaseID + " ttl_ms=3600000 TAG\n"
	// lateGrant answers a cancel.
	lateGrant = "A C KEY token=7 lease=" + leaseID + " ttl_ms=3600000 TAG\n"

	noAnswer    = "no answer"
	hangUp      = "hang up"
	stopReading = "stop reading"
)

// A script has the answer to each operation. KEY, TAG and SELF stand for the request's key and tag,
// and the node's address.
type script map[string]string

var usual = script{
	"H": welcome, "P": "P P TAG\n", "A": grant, "N": "N N KEY ttl_ms=3600000 TAG\n",
	"R": "R R KEY TAG\n", "C": "C C KEY TAG\n", "Q": "Q Q KEY held=false queue=0 TAG\n",
}

type node struct {
	t        *testing.T
	address  string
	clock    stillClock // of its clients
	script   atomic.Pointer[script]
	open     atomic.Int64 // connections
	written  atomic.Int64 // answers
	finished chan struct{}

	mu       sync.Mutex
	requests map[string][]string // by operation
	conns    []net.Conn
}

func startNode(t *testing.T, s script) *node {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	equal(t, err, nil)
	n := &node{t: t, address: listener.Addr().String(), finished: make(chan struct{}), requests: map[string][]string{}}
	n.follow(s)
	t.Cleanup(func() {
		listener.Close()
		close(n.finished)
	})
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go n.serve(conn)
		}
	}()
	return n
}

func (n *node) follow(s script) { n.script.Store(&s) }

func (n *node) serve(conn net.Conn) {
	n.open.Add(1)
	defer n.open.Add(-1)
	defer conn.Close()
	n.mu.Lock()
	n.conns = append(n.conns, conn)
	n.mu.Unlock()
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if len(words) == 0 {
			continue // the end of an HTTP request
		}
		op := words[0]
		answer := cmp.Or((*n.script.Load())[op], usual[op])
		n.mu.Lock()
		n.requests[op] = append(n.requests[op], lines.Text())
		n.mu.Unlock()
		switch answer {
		case noAnswer:
		case stopReading:
			<-n.finished
			return
		case hangUp:
			return
		default:
			filler := strings.NewReplacer("KEY", words[1], "TAG", words[len(words)-1], "SELF", n.address)
			io.WriteString(conn, filler.Replace(answer))
			n.written.Add(1)
		}
	}
}

func (n *node) got(op string) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.requests[op]
}

func (n *node) await(op string, count int) {
	n.t.Helper()
	eventually(n.t, "the node got "+op, func() bool { return len(n.got(op)) >= count })
}

func (n *node) client(config kunci.Config, opts ...kunci.ClientOption) (client *kunci.Client) {
	config.Endpoints, config.Clock = append(config.Endpoints, n.address), &n.clock
	eventually(n.t, "the client is connected", func() bool {
		client, _ = kunci.ConnectWith(background, config, opts...)
		return client != nil
	})
	n.t.Cleanup(func() {
		n.follow(usual)
		n.clock.leap(2 * time.Hour) // ends the locks that the test has left
		n.clock.wake()
		client.Close()
	})
	return client
}

func scripted(t *testing.T, s script) (*node, *kunci.Client) {
	n := startNode(t, s)
	return n, n.client(kunci.Config{})
}
