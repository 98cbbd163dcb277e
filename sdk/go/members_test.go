// Lists of members that are wrong, or that name nodes which the client can't use.

package kunci_test

import (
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
	member := startNode(t, usual)
	given := startNode(t, listing(member.address))
	client := given.client(kunci.Config{})
	given.follow(script{"H": "W H version=3 cluster=other #0\n", "Q": hangUp})
	eventually(t, "the member answers, and the other cluster was met", func() bool {
		_, err := client.Status(background, "r")
		return err == nil && len(given.got("H")) > 3
	})
	equal(t, client.ClusterID(), "c1")

	member.follow(script{"H": hangUp, "Q": hangUp})
	given.follow(script{"H": "W H version=3 cluster=other #0\n"})
	eventually(t, "the client has moved", func() bool {
		client.Status(background, "r")
		return client.ClusterID() == "other"
	})
}
