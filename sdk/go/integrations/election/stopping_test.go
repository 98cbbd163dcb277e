// How a leader ends, with the frameworks' default durations and with those of real operators.

package election

import (
	"syscall"
	"testing"
	"time"

	"kunci.example/integrations/process"
	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

var (
	minute    = durations{60 * time.Second, 40 * time.Second, 5 * time.Second}
	openShift = durations{137 * time.Second, 107 * time.Second, 26 * time.Second}
	// With OpenShift's durations for a single node, client-go leads for longer than LeaseDuration.
	singleNode = durations{270 * time.Second, 240 * time.Second, 60 * time.Second}
)

type leadership struct {
	*process.Process
	server *kuncitest.Server
}

func lead(t *testing.T, p program) leadership {
	t.Parallel()
	server := kuncitest.Start(t)
	l := leadership{p.start(t, server), server}
	l.Says("leads")
	return l
}

func (l leadership) forceOut() { l.server.LoseResource(resource, kunci.ReasonForced) }

func (l leadership) cutOff() {
	l.server.SilenceLinks()
	l.Says("cancelled")
	l.server.RestoreLinks()
}

func (l leadership) shutDown() {
	l.Signal(syscall.SIGTERM)
	l.Says("cancelled")
}

// awaitSuccessor waits in the queue, so it returns sooner than any elector could win.
func (l leadership) awaitSuccessor(t *testing.T) {
	_, err := l.server.Client().Election(resource).Campaign(t.Context())
	check(t, err)
}

func TestALeaderThatWorksOnHasExitedBeforeItsSuccessorLeads(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		program
		disturb func(leadership)
	}{
		"forced out":               {program{Manager: true}, leadership.forceOut},
		"cut off":                  {program{Manager: true}, leadership.cutOff},
		"lost during the shutdown": {program{Manager: true}, func(l leadership) { l.shutDown(); l.forceOut() }},
		"shutdown times out":       {program{Manager: true}, leadership.shutDown},
		"no graceful shutdown":     {program{Manager: true, Graceful: new(time.Duration(0))}, leadership.shutDown},
		"endless shutdown":         {program{Manager: true, Graceful: new(-time.Second)}, leadership.forceOut},
		"60 s":                     {program{Manager: true, Durations: minute}, leadership.cutOff},
		"137 s":                    {program{Manager: true, Durations: openShift}, leadership.shutDown},
		"270 s":                    {program{Manager: true, Durations: singleNode}, leadership.forceOut},
		// The pause lets the first renewal pass, which follows the election at once.
		"270 s with client-go": {program{Durations: singleNode}, func(l leadership) { time.Sleep(5 * time.Second); l.forceOut() }},
	} {
		t.Run(name, func(t *testing.T) {
			test.StopsAfter = time.Hour
			l := lead(t, test.program)
			test.disturb(l)
			if l.awaitSuccessor(t); !l.HasExited() {
				t.Fatal("the old leader still runs")
			}
			l.Fails("still works")
		})
	}
}

func TestAManagerThatStopsInTimeReturnsTheLossAndLivesOn(t *testing.T) {
	l := lead(t, program{Manager: true, StopsAfter: time.Second})
	l.forceOut()
	l.Says("cancelled")
	l.Says("stopped")
	l.Says("ended with kunci: the lock on controllers/billing is lost")
	if l.awaitSuccessor(t); l.HasExited() {
		t.Fatal("the program was ended")
	}
}

func TestAShutdownMayOutlastTheLockDelayAndThenReleasesAtOnce(t *testing.T) {
	l := lead(t, program{Manager: true, StopsAfter: 20 * time.Second})
	l.shutDown()
	l.Says("stopped")
	l.Says("ended with <nil>")
	l.server.Hold(resource) // fails unless the resource is free
}
