// The choice among addresses and links. The client's tests cover the rest, over real sockets.

package links

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

func TestAnAddressThatHangsIsOvertakenAndItsLateConnectionClosed(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	living, _ := net.Pipe()
	late, _ := net.Pipe()
	addresses := []string{"hangs", "refuses", "lives"}
	got, err := dialFirst(ctx, addresses, func(ctx context.Context, _, address string) (net.Conn, error) {
		switch address {
		case "hangs":
			<-ctx.Done()
			return late, nil
		case "refuses":
			return nil, io.EOF
		default:
			return living, nil
		}
	})
	if got != living || err != nil || ctx.Err() != nil {
		t.Errorf("got %v and %v, want the living connection", got, err)
	}
	if late.SetDeadline(time.Time{}) != io.ErrClosedPipe {
		t.Error("the late connection is open")
	}
}

func TestASlowLookupDoesNotCountAgainstTheLimitOfTheConnection(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := dial(context.Background(), listener.Addr().String(), func(ctx context.Context, _ string) ([]net.IPAddr, error) {
		time.Sleep(connectWithin * 3 / 2)
		return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 1)}}, ctx.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

func TestTheFamiliesOfAddressesTakeTurns(t *testing.T) {
	var ips []net.IPAddr
	for _, ip := range strings.Fields("::1 ::2 ::3 ::4 127.0.0.1") {
		ips = append(ips, net.IPAddr{IP: net.ParseIP(ip)})
	}
	got := strings.Join(alternate(ips, "1"), " ")
	if want := "[::1]:1 127.0.0.1:1 [::2]:1 [::3]:1 [::4]:1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheLeaderIsTriedFirstAndABrokenLinkLast(t *testing.T) {
	p := &Pool{leader: "a", links: []*link{
		{address: "d", health: down}, {address: "b"}, {address: "c", health: connecting}, {address: "a"},
	}}
	order := ""
	for tried := []*link{}; p.pick(tried) != nil; tried = append(tried, p.pick(tried)) {
		order += p.pick(tried).address
	}
	if order != "abcd" {
		t.Errorf("got the order %s, want abcd", order)
	}
}

func TestLinksTakeTurnsAfterTwoLateAnswersOfTheLeader(t *testing.T) {
	p := &Pool{leader: "a", links: []*link{{address: "a"}, {address: "b"}}}
	for late := range 3 {
		if first, second := p.pick(nil), p.pick(nil); (first != second) != (late == 2) {
			t.Errorf("after %d late answers: got %s and %s", late, first.address, second.address)
		}
		p.wasLate("a")
	}
}

func TestAnotherClusterIsLeftOutOnlyWhileThisOneIsConnected(t *testing.T) {
	welcome := &wire.Answer{Details: &wire.Details{Cluster: "new"}}
	p := &Pool{cluster: "old", links: []*link{{conn: new(conn)}}}
	if p.welcomed(given, welcome) == nil {
		t.Error("two clusters are connected")
	}
	p.links[0].conn = nil
	if err := p.welcomed(given, welcome); err != nil || p.Cluster() != "new" {
		t.Errorf("got cluster %s and %v, want the new one", p.Cluster(), err)
	}
}

func TestLearnedAddressesAreBounded(t *testing.T) {
	p := NewPool(Config{})
	defer p.Close()
	p.mu.Lock()
	for i := range 3 * learnedMax {
		p.follow(fmt.Sprint("without a port ", i), nil)
	}
	p.mu.Unlock()
	if p.Len() != learnedMax {
		t.Errorf("got %d links, want %d", p.Len(), learnedMax)
	}
}

func TestListedAddressesAreBoundedAndDroppedOnlyWhileTheyAreDown(t *testing.T) {
	p := NewPool(Config{})
	defer p.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.links = []*link{{address: "up", origin: listed, conn: new(conn)}}
	for i := range 2 * learnedMax {
		p.members = append(p.members, fmt.Sprint("without a port ", i))
	}
	if p.matchMembers(); len(p.links) != learnedMax {
		t.Errorf("got %d links, want %d", len(p.links), learnedMax)
	}
	p.members = nil
	if p.matchMembers(); len(p.links) != 1 || p.links[0].address != "up" {
		t.Errorf("got %d links, want only the one that is up", len(p.links))
	}
}

func TestAListedLinkIsTriedAndCountedOnlyWhileItIsUp(t *testing.T) {
	member := &link{origin: listed, health: connecting}
	p := &Pool{links: []*link{{health: down}, member}}
	if p.pick(p.links[:1]) != nil || p.Len() != 1 {
		t.Error("a request would wait for the member to connect")
	}
	if member.health = up; p.pick(nil) != member || p.Len() != 2 {
		t.Error("the member isn't used although it is up")
	}
}
