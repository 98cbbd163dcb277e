// Refusals that end a campaign, and those that don't.

package election

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"kunci.example/kunci-client/kuncitest"
	kuncik8s "kunci.example/kunci-kubernetes"
)

func operate(t *testing.T, server *kuncitest.Server, arguments ...string) {
	output, err := exec.Command(os.Getenv("KUNCI_BIN"), append(arguments, "--endpoints", server.Endpoint)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
}

func TestAFinalRefusalStopsTheProgramAndNamesTheSetting(t *testing.T) {
	t.Parallel()
	server := kuncitest.Start(t)
	operate(t, server, "policy", "lockDelayMsMax=60s")
	server.RefuseAnswers(kuncitest.Next{Op: kuncitest.Acquire, Resource: "secret", Count: 1000}, "forbidden")
	for words, p := range map[string]program{
		"LeaseDuration of 1m0s": {Durations: minute},
		"LeaseDuration below":   {Durations: durations{900 * time.Millisecond, 600 * time.Millisecond, short.Retry}},
		"Config.TTL":            {Durations: short, Config: kuncik8s.Config{TTL: 2 * time.Hour}},
		"Config.Resource":       {Durations: short, Config: kuncik8s.Config{Resource: strings.Repeat("r", 257)}},
		"Config.Identity":       {Durations: short, Config: kuncik8s.Config{Identity: strings.Repeat("i", 129)}},
		"rights lock and read":  {Durations: short, Config: kuncik8s.Config{Resource: "secret"}},
	} {
		t.Run(words, func(t *testing.T) {
			p.start(t, server).Fails(words)
			p.Manager = true
			if err := p.start(t, server).Says("ended with"); !strings.Contains(err, words) {
				t.Fatalf("got %q, want %q in it", err, words)
			}
		})
	}
}

func TestAManagerLeadsAfterPassingRefusals(t *testing.T) {
	t.Parallel()
	server := kuncitest.Start(t)
	operate(t, server, "close", resource, "--for", "4s", "--reason", "test")
	for _, code := range []string{"rate_limited", "over_limit", "no_leader"} {
		server.RefuseAnswers(kuncitest.Next{Op: kuncitest.Acquire}, code)
	}
	program{Manager: true, Durations: short}.start(t, server).Says("leads")
}
