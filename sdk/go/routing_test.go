// Redirects and failures that a real federation doesn't give on demand.

package kunci_test

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

const (
	homeWelcome  = "W H version=3 cluster=c1 federation=f #0\n"
	otherWelcome = "W H version=3 cluster=c2 federation=f #0\n"
)

func redirect(op, cluster, address string) string {
	// The clusters eu.1 and eu.2 are the cell eu before and after a restore.
	name, _, _ := strings.Cut(cluster, ".")
	return "E " + op + " KEY code=other_cluster applied=no reason=wrong_cell detail=elsewhere cell=" + name +
		" cluster=" + cluster + " slots=0-1023 members=" + address + " TAG\n"
}

// twoCells returns a home cell that redirects each acquire, and the other cell.
func twoCells(t *testing.T, ofOther script) (home, other *node) {
	t.Parallel()
	ofOther["H"] = otherWelcome
	other = startNode(t, ofOther)
	return startNode(t, script{"H": homeWelcome, "A": redirect("A", "c2", other.address)}), other
}

func TestARedirectKeepsTheRequestIDAndSparesTheNextCallItsHop(t *testing.T) {
	home, other := twoCells(t, script{})
	hooked := 0
	hooks := kunci.Hooks{Acquire: func(context.Context, string, time.Duration, error) { hooked++ }}
	client := home.client(kunci.Config{}, kunci.Discover(false), kunci.Observe(hooks))
	equal(t, acquire(t, client, "eu/1", kunci.Wait(time.Hour)).Release(), nil)
	id := regexp.MustCompile(`req=\S+`).FindString
	equal(t, id(other.got("A")[0]), id(home.got("A")[0]))
	says(t, other.got("A")[0], "A eu/1 3600 35") // the rest of the wait
	equal(t, hooked, 1)
	asked := len(home.got("A"))
	equal(t, acquire(t, client, "eu/2").Release(), nil)
	equal(t, len(home.got("A"))+len(home.got("R")), asked)
}

func TestRedirectsInACirclePauseAndEndAsUnavailable(t *testing.T) {
	home, other := twoCells(t, script{})
	other.follow(script{"H": otherWelcome, "A": redirect("A", "c1", home.address)})
	client := home.client(kunci.Config{}, kunci.RetryTimeout(300*time.Millisecond))
	says(t, is(t, errOf(client.Acquire(background, "r")), kunci.ErrUnavailable), "elsewhere")
	equal(t, len(home.got("A")) < 10, true)
}

func TestARouteToANodeOfAnotherClusterIsNotUsedAndIsForgotten(t *testing.T) {
	home, other := twoCells(t, script{})
	other.follow(script{"H": strings.Replace(otherWelcome, "c2", "c3", 1)})
	client := home.client(kunci.Config{})
	is(t, errOf(client.Acquire(background, "r")), kunci.ErrUnreachable)
	home.follow(script{"H": homeWelcome})
	acquire(t, client, "r")
	equal(t, len(other.got("A")), 0)
}

func TestACancelGoesToTheCellThatMayHaveTheRequest(t *testing.T) {
	home, other := twoCells(t, script{"A": noAnswer, "C": lateGrant})
	client := home.client(kunci.Config{})
	ctx, cancel := context.WithCancel(background)
	result := async(func() error { return errOf(client.Acquire(ctx, "r")) })
	other.await("A", 1)
	cancel()
	equal(t, is(t, receive(t, result), kunci.ErrCancelled).Certainty, kunci.Unknown)
	other.await("R", 1)
}

func TestARequestThatComesBackToACellIsNotCancelledThere(t *testing.T) {
	home, other := twoCells(t, script{"A": "E A KEY code=outcome_unknown applied=unknown TAG\n"})
	client := home.client(kunci.Config{}, kunci.RetryTimeout(limit))
	result := async(func() error { return errOf(client.Acquire(background, "r", long)) })
	other.await("A", 1)
	other.follow(script{"H": otherWelcome, "A": redirect("A", "c1", home.address)})
	home.await("A", 2)
	other.follow(script{"H": otherWelcome})
	equal(t, receive(t, result), nil)
	client.Close()
	equal(t, len(other.got("C")), 0)
}

// The first cell would pass the cancel on to the owner, and answer it with the caller's grant.
func TestARequestThatAnotherCellHasGrantedIsNotCancelled(t *testing.T) {
	home, other := twoCells(t, script{"A": "E A KEY code=outcome_unknown applied=unknown TAG\n"})
	client := home.client(kunci.Config{}, kunci.RetryTimeout(limit))
	result := async(func() error { return errOf(client.Acquire(background, "r", long)) })
	other.await("A", 1)
	home.follow(script{"H": homeWelcome})
	other.follow(script{"H": otherWelcome, "A": redirect("A", "c1", home.address), "C": lateGrant})
	equal(t, receive(t, result), nil)
	client.Close()
	equal(t, len(other.got("C"))+len(other.got("R")), 0)
}

// The first cell may have granted the request, and would release that lease at the end of the session.
func TestASessionIsNotEndedAfterItsUnansweredRequestHasGoneToAnotherCell(t *testing.T) {
	const begun, ended = "B B session=a ttl_ms=3600000 age_ms=0 lost=0 TAG\n", "F F TAG\n"
	home, other := twoCells(t, script{"B": begun, "A": "E A KEY code=outcome_unknown applied=unknown TAG\n"})
	home.follow(script{"H": homeWelcome, "B": begun, "A": redirect("A", "c2", other.address)})
	client := home.client(kunci.Config{}, kunci.RetryTimeout(limit), kunci.Sessions(true))
	result := async(func() error { return errOf(client.Acquire(background, "r", long)) })
	other.await("A", 1)
	inSession := strings.Replace(grant, "TAG", "session=a end_age_ms=86400000 lost=0 TAG", 1)
	home.follow(script{"H": homeWelcome, "A": inSession, "F": ended})
	other.follow(script{"H": otherWelcome, "A": redirect("A", "c1", home.address), "F": ended})
	equal(t, receive(t, result), nil)
	client.Close()
	equal(t, len(other.got("F"))+len(other.got("C")), 0)
}

func TestAJobIsNotSkippedWhileItsNameIsMoving(t *testing.T) {
	home, _ := twoCells(t, script{"A": "E A KEY code=not_ready applied=no reason=moving retry_ms=20 TAG\n"})
	client := home.client(kunci.Config{}, kunci.RetryTimeout(300*time.Millisecond))
	nothing := func(context.Context, *kunci.Lock) error { return nil }
	equal(t, is(t, errOf(client.RunOnce(background, "r", 0, nothing)), kunci.ErrUnavailable).Code, "not_ready")
}

func TestAHeldLockStaysWithItsCellAndARedirectIsNoLoss(t *testing.T) {
	home, other := twoCells(t, script{})
	other.follow(script{"H": otherWelcome, "N": redirect("N", "c1", home.address), "R": redirect("R", "c1", home.address)})
	lock := acquire(t, home.client(kunci.Config{}), "r")
	home.clock.leap(25 * time.Minute)
	eventually(t, "the renewal is repeated", func() bool {
		home.clock.leap(500 * time.Millisecond)
		return len(other.got("N")) > 1
	})
	says(t, is(t, lock.Release(), kunci.ErrRefused), "elsewhere")
	equal(t, len(other.got("R")) > 1, true)
	equal(t, len(home.got("N"))+len(home.got("R")), 0)
}

func TestAHomeCellThatBeginsNoSessionStillRedirects(t *testing.T) {
	home, other := twoCells(t, script{"B": "E B code=not_enabled applied=no TAG\n"})
	home.follow(script{"H": homeWelcome, "B": "E B code=no_leader applied=no TAG\n", "Q": redirect("Q", "c2", other.address)})
	acquire(t, home.client(kunci.Config{}, kunci.RetryTimeout(time.Millisecond), kunci.Sessions(true)), "r")
}

func TestAHomeCellThatIsRestoredAtItsAddressServesAgain(t *testing.T) {
	t.Parallel()
	home, client := scripted(t, script{"H": homeWelcome})
	home.follow(script{"H": otherWelcome, "A": hangUp})
	is(t, errOf(client.Acquire(background, "r")), kunci.ErrUnreachable)
	home.follow(script{"H": otherWelcome})
	eventually(t, "a lock is granted", func() bool { return errOf(client.Acquire(background, "r", long)) == nil })
}

func welcomeOf(cluster string) string { return strings.Replace(homeWelcome, "c1", cluster, 1) }

// become restarts the node as another cluster.
func (n *node) become(cluster string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.follow(script{"H": welcomeOf(cluster)})
	for _, conn := range n.conns {
		conn.Close()
	}
}

func TestAReplacedCellLosesItsRoutesAndIsConnectedOnlyForACall(t *testing.T) {
	t.Parallel()
	old, restored := startNode(t, script{"H": welcomeOf("eu.1")}), startNode(t, script{"H": welcomeOf("eu.2")})
	home, client := scripted(t, script{"H": welcomeOf("root.1")})
	for _, cluster := range []string{"root.2", "root.3"} {
		home.become(cluster)
		eventually(t, "the restored home answers", func() bool { return errOf(client.Status(background, "r")) == nil })
	}
	redirectTo := func(cluster string, n *node) {
		home.follow(script{"H": welcomeOf("root.3"), "A": redirect("A", cluster, n.address)})
	}
	redirectTo("eu.1", old)
	lock := acquire(t, client, "a/1")
	old.become("stranger")
	redirectTo("eu.2", restored)
	acquire(t, client, "b/1")

	// A broken connection is tried every 3 s. On a slow machine, the first pauses may still see an earlier try.
	hellos := func() int { return len(home.got("H")) + len(old.got("H")) }
	for pauses, before := 0, -1; before != hellos(); pauses++ {
		if pauses == 8 {
			t.Fatal("the client goes on connecting to replaced cells")
		}
		before = hellos()
		time.Sleep(3500 * time.Millisecond)
	}
	acquire(t, client, "a/2")

	// A late redirect to the old cluster leaves the routes to the new one alone.
	redirectTo("eu.1", old)
	is(t, errOf(client.Acquire(background, "c/1")), kunci.ErrUnreachable)
	acquire(t, client, "b/2")
	old.become("eu.1")
	equal(t, lock.Release(), nil)
}
