// Sessions, as far as the conformance scenarios can't show them.

package kunci_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

type sessionView struct {
	LeaseCount int
	Guarded    bool
}

// sessions returns the current sessions as an operator sees them.
func sessions(t *testing.T, server *kuncitest.Server) []sessionView {
	t.Helper()
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: limit}
	response, err := direct.Get("http://" + server.Endpoint + "/sessions")
	equal(t, err, nil)
	defer response.Body.Close()
	equal(t, response.StatusCode, http.StatusOK)
	var page struct{ Sessions []sessionView }
	equal(t, json.NewDecoder(response.Body).Decode(&page), nil)
	return page.Sessions
}

func startWithSessions(t *testing.T) (*kuncitest.Server, *kunci.Client) {
	server := kuncitest.Start(t)
	server.Freeze()
	return server, server.Connect(kunci.Config{}, kunci.Sessions(true))
}

func TestOnlyAnAncestorCountsAsTheGuardian(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("a guardian needs /proc")
	}
	const guard = "G1GPxVcMJ92LkGzjRBtnGQ"
	named := func(pid int) string {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		equal(t, err, nil)
		return fmt.Sprint(pid, ".", strings.Fields(string(stat[strings.LastIndex(string(stat), ")"):]))[20])
	}
	stranger := exec.Command("sleep", "600")
	equal(t, stranger.Start(), nil)
	defer stranger.Wait()
	defer stranger.Process.Kill()
	parent, on := named(os.Getppid()), []kunci.ClientOption{kunci.Sessions(true)}
	server := kuncitest.Start(t)
	for _, c := range []struct {
		name, variable string
		opts           []kunci.ClientOption
		sessions       int
		guarded        bool
	}{
		{"parent", parent + "." + guard, nil, 1, true},
		{"turned off", parent + "." + guard, []kunci.ClientOption{kunci.Sessions(false)}, 0, false},
		{"copied", named(stranger.Process.Pid) + "." + guard, nil, 0, false},
		{"copied, with sessions", named(stranger.Process.Pid) + "." + guard, on, 1, false},
		{"reused process id", parent + "1." + guard, on, 1, false},
		{"malformed", parent + "." + guard[1:], on, 1, false},
	} {
		t.Setenv("KUNCI_GUARD", c.variable)
		client := server.Connect(kunci.Config{}, c.opts...)
		equal(t, acquire(t, client, "r").Release(), nil)
		if got := sessions(t, server); len(got) != c.sessions || c.sessions > 0 && got[0].Guarded != c.guarded {
			t.Errorf("%s: got %+v, want %d sessions with Guarded:%t", c.name, got, c.sessions, c.guarded)
		}
		client.Close()
	}
}

func TestAListOfSeveralPagesFindsExactlyTheLeasesThatEnded(t *testing.T) {
	t.Parallel()
	server, client := startWithSessions(t)
	locks := make([]*kunci.Lock, 1200) // their tokens don't fit into one line
	var calls []<-chan error
	for i := range locks {
		calls = append(calls, async(func() (err error) {
			locks[i], err = client.Acquire(background, fmt.Sprint("r", i), long)
			return err
		}))
	}
	for _, call := range calls {
		equal(t, receive(t, call), nil)
	}
	equal(t, sessions(t, server)[0].LeaseCount, len(locks))
	server.CutLinks() // the new connections get no notifications
	server.Unfreeze() // so that a failed keep is repeated
	const every = 100
	for i := 0; i < len(locks); i += every {
		server.LoseResource(locks[i].Resource(), kunci.ReasonForced)
	}
	server.Advance(25 * time.Minute)
	eventually(t, "the keep counts", func() bool { return locks[1].Remaining() > 50*time.Minute })
	for i, lock := range locks {
		if i%every == 0 {
			equal(t, is(t, lock.Check(), kunci.ErrLost).Reason, kunci.ReasonUnknown)
		} else {
			equal(t, lock.Check(), nil)
		}
	}
}

// This test isn't parallel, because it looks at all goroutines.
func TestCloseEndsOnlySessionsWithoutALockAndLeavesNoGoroutine(t *testing.T) {
	server, client := startWithSessions(t)
	held := acquire(t, client, "held")
	released, err := client.Acquire(background, "released", kunci.TTL(59*time.Minute))
	equal(t, err, nil)
	equal(t, released.Release(), nil)
	equal(t, len(sessions(t, server)), 2)

	receive(t, async(client.Close))
	equal(t, len(sessions(t, server)), 1)
	server.Advance(25 * time.Minute)
	eventually(t, "the closed client keeps its lock", func() bool { return held.Remaining() > 50*time.Minute })

	equal(t, held.Release(), nil)
	receive(t, async(client.Close))
	equal(t, len(sessions(t, server)), 0)
	eventually(t, "no goroutine is left", func() bool { return len(goroutines()) == 0 })
}

func TestCloseDoesNotEndTheSessionOfABodyThatWorksPastItsHoldLimit(t *testing.T) {
	t.Parallel()
	node := startNode(t, script{
		"B": "B B session=5e ttl_ms=3600000 age_ms=0 lost=0 TAG\n",
		"A": strings.Replace(grant, "TAG", "lost=0 end_age_ms=600000 TAG", 1),
		"N": noAnswer,
		"F": noAnswer,
	})
	client := node.client(kunci.Config{}, kunci.Sessions(true))
	is(t, client.Do(background, "r", func(_ context.Context, lock *kunci.Lock) error {
		node.clock.leap(lock.Remaining())
		equal(t, is(t, lock.Check(), kunci.ErrLost).Reason, kunci.ReasonHoldLimit)
		client.Close()
		equal(t, len(node.got("F")), 0)
		return nil
	}, long), kunci.ErrLost)
}

func TestNamesThatLeaveNoRoomForASessionStillGetTheirLock(t *testing.T) {
	t.Parallel()
	server, client := startWithSessions(t)
	var names []string
	for i := range 16 {
		names = append(names, fmt.Sprintf("%0249d", i))
	}
	lock, err := client.AcquireAll(background, names, long, kunci.Owner("a"))
	equal(t, err, nil)
	equal(t, lock.Release(), nil)
	equal(t, len(sessions(t, server)), 0)
}
