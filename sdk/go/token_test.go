// Access tokens that are replaced as soon as a connection has shown them.

package kunci_test

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

// revoke ends the connections as a node does for a removed token, and waits until the client has closed them.
func (n *node) revoke() {
	n.mu.Lock()
	conns := n.conns
	n.conns = nil
	n.mu.Unlock()
	for _, conn := range conns {
		io.WriteString(conn, "E ? code=unauthenticated applied=no\n")
		conn.(*net.TCPConn).CloseWrite()
		eventually(n.t, "the connection is closed", func() bool { return conn.SetDeadline(time.Time{}) != nil })
	}
}

func TestAReplacedTokenFailsNoCallAndReconnectsKeepTheirPause(t *testing.T) {
	t.Parallel()
	for _, origin := range []string{"given", "learned"} {
		t.Run(origin, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "token")
			equal(t, os.WriteFile(file, []byte("first"), 0o600), nil)
			leader := startNode(t, nil)
			follower := startNode(t, script{
				"H": welcome + "U ? members=" + leader.address + "\n", "A": "M A KEY leader=" + leader.address + " TAG\n",
			})
			began := time.Now()
			given := map[string]*node{"given": leader, "learned": follower}[origin]
			client := given.client(kunci.Config{AccessTokenFile: file})
			leader.await("H", 1)
			equal(t, acquire(t, client, "r").Release(), nil)
			follower.follow(script{"H": hangUp})
			for i := range 8 {
				equal(t, os.WriteFile(file, fmt.Append(nil, "token", i), 0o600), nil)
				follower.revoke()
				leader.revoke()
				equal(t, acquire(t, client, "r").Release(), nil)
			}
			// One of at most two links has connected five times.
			equal(t, time.Since(began) > 300*time.Millisecond, true)
		})
	}
}
