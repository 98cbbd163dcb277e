// Lists of members that are wrong, or that name nodes which the client can't use.

package kunci_test

import (
	"context"
	"strings"
	"testing"

	kunci "kunci.example/kunci-client"
)

func listing(addresses ...string) script {
	return script{"H": "W H version=3 cluster=c1 #0\nU ? members=" + strings.Join(addresses, ",") + "\n"}
}

func TestAMemberThatCannotBeUsedGetsNoRequestAndIsInNoError(t *testing.T) {
	t.Parallel()
	members := []*node{
		startNode(t, script{"H": noAnswer}),
		startNode(t, script{"H": "W H version=3 cluster=other #0\n"}),
		startNode(t, script{"H": "E H code=unauthenticated applied=no #0\n"}),
	}
	given := startNode(t, listing("no-port", "%zz:1", "", members[0].address, members[1].address, members[2].address))
	client := given.client(kunci.Config{})
	for _, member := range members {
		member.await("H", 1)
	}
	given.follow(script{"H": hangUp, "A": hangUp})
	says(t, is(t, errOf(client.TryAcquire(background, "r")), kunci.ErrUnreachable), given.address)
	members[1].await("H", 3)
	equal(t, client.ClusterID(), "c1")
	for _, member := range members {
		equal(t, len(member.got("A")), 0)
	}
}

func TestTheClientMovesToAnotherClusterOnlyWhenNoMemberIsLeft(t *testing.T) {
	t.Parallel()
	// Without a leader, the client asks every node in turn.
	const noLeader, other = "E Q KEY code=no_leader applied=no TAG\n", "W H version=3 cluster=other #0\n"
	member := startNode(t, script{"Q": noLeader})
	given := startNode(t, script{"H": listing(member.address)["H"], "Q": noLeader})
	client := given.client(kunci.Config{})
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	go func() {
		for ctx.Err() == nil {
			client.Status(ctx, "r")
		}
	}()
	member.await("Q", 1)

	hellos := len(given.got("H"))
	given.follow(script{"H": other, "Q": hangUp})
	eventually(t, "the client has left the other cluster's node", func() bool {
		return len(given.got("H")) >= hellos+2 && given.open.Load() == 0
	})
	equal(t, client.ClusterID(), "c1")

	given.follow(script{"H": other, "Q": noLeader})
	member.follow(script{"H": hangUp, "Q": hangUp})
	eventually(t, "the client has moved", func() bool { return client.ClusterID() == "other" })
}
