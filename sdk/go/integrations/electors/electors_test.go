// Each version of client-go's elector has one leader, with each of its options and after each kind of loss.

package electors

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"kunci.example/integrations/process"
	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

const lease = 20 * time.Second

type leadership struct {
	*process.Process
	server *kuncitest.Server
}

func lead(t *testing.T, p program) leadership {
	needs(t, p.Option)
	t.Parallel()
	server := kuncitest.Start(t)
	l := leadership{p.start(t, server), server}
	l.Says("leads")
	return l
}

// awaitSuccessor waits in the queue, so it returns sooner than any elector could win.
func (l leadership) awaitSuccessor(t *testing.T) time.Time {
	if _, err := l.server.Client().Election(resource).Campaign(context.Background()); err != nil {
		t.Fatal(err)
	}
	return time.Now()
}

func (l leadership) forceOut() { l.server.LoseResource(resource, kunci.ReasonForced) }
func (l leadership) expire()   { l.server.LoseResource(resource, kunci.ReasonExpired) }

// forceOutUnheard ends the lease while the leader is cut off. The links stay silent.
func (l leadership) forceOutUnheard() {
	l.server.SilenceLinks()
	l.forceOut()
}

// forEachLoss runs a test with each way to lose the lease, with and without Recovery.
func forEachLoss(t *testing.T, p program, test func(*testing.T, leadership)) {
	t.Parallel()
	for name, loss := range map[string]struct {
		ttl   time.Duration
		cause func(leadership)
	}{
		"forced release":              {time.Hour, leadership.forceOut},
		"expiry":                      {time.Hour, leadership.expire},
		"outage":                      {10 * time.Second, func(l leadership) { l.server.SilenceLinks() }},
		"forced release in an outage": {time.Hour, leadership.forceOutUnheard},
	} {
		for _, p.Option = range []string{"", "Recovery"} {
			p.TTL = loss.ttl
			p := p
			t.Run(fmt.Sprintf("%s with %q", name, p.Option), func(t *testing.T) {
				l := lead(t, p)
				loss.cause(l)
				test(t, l)
			})
		}
	}
}

func stopsFirstAndLivesOn(t *testing.T, l leadership) {
	l.Says("elector stopped leading")
	stoppedAt, err := strconv.ParseInt(l.Says("stopped "), 10, 64)
	if l.server.RestoreLinks(); err != nil || l.awaitSuccessor(t).UnixNano() <= stoppedAt {
		t.Fatalf("the successor began first: %v", err)
	}
	if l.HasExited() {
		t.Fatal("the program was ended")
	}
}

func TestALeaderStopsBeforeItsSuccessorBegins(t *testing.T) {
	forEachLoss(t, program{Lease: lease, Work: heedsContext}, stopsFirstAndLivesOn)
}

func TestALeaderWithReleaseOnCancelStopsBeforeItsSuccessorBegins(t *testing.T) {
	forEachLoss(t, program{Lease: lease, Work: heedsContext, Release: true}, stopsFirstAndLivesOn)
}

func exitsFirst(t *testing.T, l leadership) {
	if l.awaitSuccessor(t); !l.HasExited() {
		t.Fatal("the old leader still runs")
	}
	l.Fails("still works")
}

func TestACallbackThatWorksOnAfterALossIsEndedBeforeTheSuccessorBegins(t *testing.T) {
	forEachLoss(t, program{Lease: lease, Work: ignoresContext, Release: true}, func(t *testing.T, l leadership) {
		l.Says("elector stopped leading")
		// In an outage, the test waits until the lease has ended, because otherwise the callback could keep it.
		time.Sleep(10 * time.Second)
		l.server.RestoreLinks()
		exitsFirst(t, l)
	})
}

func TestARecoveryThatHangsIsEndedBeforeTheSuccessorBegins(t *testing.T) {
	l := lead(t, program{Lease: lease, TTL: time.Hour, Work: isLeftBehind, Option: "Recovery"})
	l.forceOut()
	exitsFirst(t, l)
}

func TestALeaderRecoversFromAnOutageAndStillStopsAtALaterLoss(t *testing.T) {
	l := lead(t, program{Lease: 5 * time.Minute, TTL: time.Hour, Work: heedsContext, Option: "Recovery"})
	l.server.SilenceLinks()
	l.Says("elector stopped leading")
	l.server.RestoreLinks()
	l.Says("elector resumed leading")
	l.forceOut()
	l.Says("elector stopped leading")
	l.Says("stopped ")
}

func TestACoordinatedElectionIsRefused(t *testing.T) {
	needs(t, "Coordinated")
	t.Parallel()
	program{Lease: lease, Option: "Coordinated"}.start(t, kuncitest.Start(t)).Fails("LeaderElectionConfig.Coordinated")
}
