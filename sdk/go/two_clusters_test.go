// Endpoints that lead to unrelated clusters: all clients take the same one, or none.

package kunci_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

const twoClusters = "the endpoints belong to two clusters, which can grant the same lock: "

func ofCluster(id string) script { return script{"H": "W H version=3 cluster=" + id + " #0\n"} }

func (n *node) eachConn(do func(io.WriteCloser)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, conn := range n.conns {
		do(conn)
	}
}

func TestConnectFailsUntilOnlyOneClusterAnswers(t *testing.T) {
	t.Parallel()
	one, two := kuncitest.Start(t), kuncitest.Start(t)
	config := kunci.Config{Endpoints: []string{one.Endpoint, two.Endpoint}}
	first, second := one.Client(), two.Client()

	failure := is(t, errOf(kunci.Connect(background, config)), kunci.ErrUnreachable)
	says(t, failure, fmt.Sprintf("%s%s is in cluster %s, and %s in cluster %s; give only the nodes of one cluster",
		twoClusters, one.Endpoint, first.ClusterID(), two.Endpoint, second.ClusterID()))

	two.Close()
	lock := acquire(t, connect(t, config), "r")
	equal(t, lock.Release(), nil)
}

func TestAClientMovesToNoClusterUntilMostEndpointsLeadToIt(t *testing.T) {
	t.Parallel()
	one, two, dead := startNode(t, usual), startNode(t, usual), startNode(t, usual)
	client := one.client(kunci.Config{Endpoints: []string{two.address, dead.address}})
	scripts := map[*node]script{one: ofCluster("one"), two: ofCluster("two"), dead: {"H": hangUp}}
	for n, next := range scripts {
		n.await("H", 1)
		n.follow(next)
	}
	for n := range scripts {
		n.eachConn(func(conn io.WriteCloser) { conn.Close() })
	}
	try := func() error { return errOf(client.TryAcquire(background, "r")) }
	eventually(t, "the clusters are compared", func() bool { return strings.Contains(fmt.Sprint(try()), twoClusters) })

	// The links take turns, so the dead one is the last that some call tries.
	for range 6 {
		says(t, is(t, try(), kunci.ErrUnreachable), twoClusters)
	}
	equal(t, len(one.got("A"))+len(two.got("A")), 0)

	two.follow(script{"H": hangUp})
	eventually(t, "the lone node is refused", func() bool { return strings.Contains(fmt.Sprint(try()), "until now most") })
	equal(t, len(one.got("A")), 0)

	two.follow(ofCluster("one"))
	eventually(t, "the client has the lock", func() bool { return try() == nil })
	equal(t, client.ClusterID(), "one")
}

func TestMostEndpointsServeAlthoughAnotherAnswersFirst(t *testing.T) {
	t.Parallel()
	stray := startNode(t, ofCluster("stray"))
	members := []*node{startNode(t, script{"H": noAnswer}), startNode(t, script{"H": noAnswer})}
	go func() {
		becomes(func() bool { return stray.written.Load() > 0 })
		for _, member := range members {
			becomes(func() bool { return len(member.got("H")) > 0 })
			member.eachConn(func(conn io.WriteCloser) { io.WriteString(conn, welcome) })
		}
	}()
	client := stray.client(kunci.Config{Endpoints: []string{members[0].address, members[1].address}})

	equal(t, acquire(t, client, "r").Release(), nil)
	equal(t, client.ClusterID(), "c1")
	equal(t, len(stray.got("A")), 0)
}

func TestCellsOfOneFederationAreRelated(t *testing.T) {
	t.Parallel()
	a, b := startNode(t, ofCluster("a federation=f")), startNode(t, ofCluster("b federation=f"))
	client := a.client(kunci.Config{Endpoints: []string{b.address}})
	equal(t, acquire(t, client, "r").Release(), nil)
}

func TestASilentEndpointOnlyDelaysAWelcomeAndItsMembers(t *testing.T) {
	t.Parallel()
	silent, member := startNode(t, script{"H": noAnswer}), startNode(t, usual)
	startNode(t, listing(member.address)).client(kunci.Config{Endpoints: []string{silent.address}})
	member.await("H", 1)
	equal(t, silent.open.Load(), 1)
}
