// Where this library differs in following terms and cells. The conformance scenarios have the rest.

package kunci_test

import (
	"fmt"
	"io"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

func (n *node) say(line string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	io.WriteString(n.conns[len(n.conns)-1], line)
}

// announce returns when the client has read the line, which it shows by greeting a new member.
func (n *node) announce(leader *node, fields string) {
	member := startNode(n.t, script{"H": noAnswer})
	eventually(n.t, "the welcome is sent", func() bool { return n.written.Load() > 0 })
	n.say(fmt.Sprintf("U ? members=%s leader=%s %s\n", member.address, leader.address, fields))
	member.await("H", 1)
}

func TestANewTermRepeatsAFailedRenewalWhileTheClockStands(t *testing.T) {
	t.Parallel()
	old, next := startNode(t, script{"N": "E N KEY code=no_quorum applied=no TAG\n"}), startNode(t, usual)
	client := old.client(kunci.Config{Endpoints: []string{next.address}})
	old.announce(old, "term=7 here=true")
	next.announce(old, "term=7")
	acquire(t, client, "r")
	old.clock.leap(20 * time.Minute)
	old.clock.wake()
	old.await("N", 1)
	// No event shows when the keeper has noted the refusal, so the terms go on.
	term := 7
	eventually(t, "the new leader got the renewal", func() bool {
		term++
		next.say(fmt.Sprintf("U ? leader=%s term=%d here=true\n", next.address, term))
		return len(next.got("N")) > 0
	})
}
