// Settings, options, and the end of a client.

package kunci_test

import (
	"io/fs"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

func TestSettingsThatCannotWorkAreRefused(t *testing.T) {
	t.Parallel()
	here := []string{"127.0.0.1:1"}
	for words, config := range map[string]kunci.Config{
		"found no address":      {Endpoints: []string{" "}},
		"an endpoint is a URL":  {Endpoints: []string{"http://127.0.0.1:1/a"}},
		"needs TLS":             {Endpoints: []string{"https://127.0.0.1:1"}},
		"limit of 4 MiB":        {Endpoints: here, CAFile: "/dev/zero"},
		"isn't an address":      {Endpoints: []string{"127.0.0.1"}},
		"white space":           {Endpoints: here, Owner: "w "},
		"set both":              {Endpoints: here, CertFile: "a"},
		"certificate needs TLS": {Endpoints: here, CertFile: "a", KeyFile: "b"},
		"has no certificate":    {Endpoints: here, CAFile: "go.mod"},
		"set only one":          {Endpoints: here, AccessToken: "a", AccessTokenFile: "b"},
		"a single word":         {Endpoints: here, AccessTokenFile: "go.mod"},
	} {
		says(t, is(t, errOf(kunci.Connect(background, config)), kunci.ErrInvalid), words)
	}
	is(t, errOf(kunci.Connect(background, kunci.Config{Endpoints: here, CAFile: "missing"})), fs.ErrNotExist)
	_, err := kunci.ConnectWith(background, kunci.Config{Endpoints: here}, kunci.RetryTimeout(-time.Second))
	says(t, is(t, err, kunci.ErrInvalid), "retry timeout of -1s")
}

func TestAnEndpointMayHaveAScheme(t *testing.T) {
	t.Parallel()
	config := kunci.Config{Endpoints: []string{"HTTP://127.0.0.1:1/"}}
	says(t, is(t, errOf(kunci.Connect(background, config)), kunci.ErrUnreachable), "refused")
}

func TestAListWithCommasASlashAndATildeAreTakenAsMeant(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	equal(t, os.WriteFile(home+"/token", []byte("word"), 0o600), nil)
	config := kunci.Config{Endpoints: []string{"127.0.0.1:1/ , 127.0.0.1:1"}, AccessTokenFile: "~/token"}
	is(t, errOf(kunci.Connect(background, config)), kunci.ErrUnreachable)
}

func TestASecretInThePlaceOfAPathOrAnAddressIsNotShown(t *testing.T) {
	t.Parallel()
	here := []string{"127.0.0.1:1"}
	for _, config := range []kunci.Config{
		{Endpoints: []string{"me:hunter2@127.0.0.1:1"}},
		{Endpoints: here, AccessTokenFile: "kunci_0123456789abcdef_hunter2"},
		{Endpoints: here, CAFile: "-----BEGIN hunter2"},
	} {
		err := is(t, errOf(kunci.Connect(background, config)), kunci.ErrInvalid)
		equal(t, strings.Contains(err.Error(), "hunter2"), false)
	}
}

func TestOptionsThatCannotWorkAreRefusedBeforeAnythingIsSent(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	with := func(opt kunci.Option) error { return errOf(client.Acquire(background, "r", opt)) }
	all := func(names []string, opts ...kunci.Option) error {
		return errOf(client.AcquireAll(background, names, opts...))
	}
	// Each of these bytes takes three in a line.
	bulky := strings.Fields(strings.ReplaceAll("a% b% c% d% e% f%", "%", strings.Repeat("%", 255)))
	for words, err := range map[string]error{
		"TTL of 30ns":        with(kunci.TTL(30)),
		"TryAcquire":         with(kunci.Wait(0)),
		"out of range":       with(kunci.TTL(math.MaxInt64)),
		"lock-delay of -1ns": with(kunci.LockDelay(-1)),
		"every 0s":           with(kunci.RenewEvery(0)),
		"0 bytes":            with(kunci.RequestID("")),
		"at byte 1":          with(kunci.Owner("a\nb")),
		"metadata has 1025":  with(kunci.Metadata(strings.Repeat("m", 1025))),
		"metadata isn't":     with(kunci.Metadata("\xff")),
		"only a job has":     with(kunci.Attempts(1)),
		"or call RunOnce":    with(kunci.Again()),
		"lock-delay of 30ns": with(kunci.LockDelay(30)),
		"10*time.Second":     with(kunci.Wait(10)),
		"257 bytes":          errOf(client.Status(background, strings.Repeat("r", 257))),
		"isn't UTF-8":        all([]string{"a", "\xff"}),
		"found 0 resources":  all(nil),
		"found 17 resources": all(strings.Split("abcdefghijklmnopq", "")),
		"named twice":        all([]string{"a", "b", "a"}),
		"is exclusive":       all([]string{"a", "b"}, kunci.Shared()),
		"shorter names":      all(bulky),
		"3 of 2 permits":     with(kunci.Permits(3, 2)),
		"0 of 0 permits":     with(kunci.Permits(0, 0)),
		"1 of 1000001":       with(kunci.Permits(1, 1_000_001)),
		"is malformed":       errOf(client.Adopt(background, kunci.Transferred{LeaseID: "[secret]", GrantToken: 1, Token: 1})),
		"has one leader":     errOf(client.Election("r", kunci.Shared()).Campaign(background)),
		"leave out Wait":     errOf(client.Election("r", kunci.Wait(time.Second)).Campaign(background)),
	} {
		says(t, is(t, err, kunci.ErrInvalid), words)
	}
	equal(t, len(node.got("A")), 0)
}

func TestAClosingTimeWithoutAUnitIsRefusedAndTheLockIsReleased(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	says(t, is(t, acquire(t, client, "r").ReleaseAndStayClosed(600), kunci.ErrInvalid), "closed of 600ns")
	says(t, node.got("R"), leaseID)
}

func TestARetryTimeoutWithoutAUnitIsRefusedAndZeroMeansNoRetries(t *testing.T) {
	t.Parallel()
	node := startNode(t, script{"A": "E A KEY code=no_leader applied=no TAG\n"})
	_, err := kunci.ConnectWith(background, kunci.Config{Endpoints: []string{node.address}}, kunci.RetryTimeout(30))
	says(t, is(t, err, kunci.ErrInvalid), "retry timeout of 30ns")

	for i, none := range []time.Duration{0, time.Nanosecond} {
		client := node.client(kunci.Config{}, kunci.RetryTimeout(none))
		is(t, errOf(client.Acquire(background, "r")), kunci.ErrUnavailable)
		equal(t, len(node.got("A")), i+1)
	}
}

func TestTheLongestDurationIsAWaitWithoutALimit(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	acquire(t, client, "r", kunci.Wait(math.MaxInt64))
	says(t, node.got("A"), "A r 3600 0 ")
}

func TestTheErrorOfAnUnavailableClusterNamesTheRetryTimeout(t *testing.T) {
	t.Parallel()
	node := startNode(t, script{"A": "E A KEY code=no_leader applied=no TAG\n"})
	client := node.client(kunci.Config{}, kunci.RetryTimeout(2*time.Millisecond))
	says(t, errOf(client.Acquire(background, "r")), "within 2ms")
}

func TestTheNodeRefusesNamesThatAreNotInNFC(t *testing.T) {
	t.Parallel()
	client := kuncitest.Start(t).Client()
	says(t, is(t, errOf(client.Acquire(background, "e\u0301")), kunci.ErrInvalid), "NFC")
	says(t, is(t, errOf(client.Acquire(background, "r", kunci.Owner("e\u0301"))), kunci.ErrInvalid), "NFC")
}

func TestOptionsReachTheNode(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	lock := acquire(t, client, "r",
		kunci.Wait(time.Minute), kunci.RequestID("x"), kunci.Owner("me"), kunci.LockDelay(time.Second))
	says(t, node.got("A"), "A r 3600 60 req=x owner=me delay=1 #")
	equal(t, lock.Owner(), "me")
}

func TestCloseEndsEveryCallThatWaits(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, script{"A": noAnswer})
	calls := []<-chan error{
		async(func() error { return errOf(client.Acquire(background, "a")) }),
		async(func() error { return errOf(client.AcquireAll(background, []string{"b"})) }),
		async(func() error { return client.Election("c").Run(background, nil) }),
	}
	node.await("A", len(calls))
	client.Close()
	for _, call := range calls {
		is(t, receive(t, call), kunci.ErrClosed)
	}
	is(t, errOf(client.Status(background, "r")), kunci.ErrClosed)
}

// This test looks at all goroutines, so it isn't parallel.
func TestAClosedClientEndsWithItsLastLock(t *testing.T) {
	for name, end := range map[string]func(*node, *kunci.Lock){
		"released": func(_ *node, lock *kunci.Lock) { equal(t, lock.Release(), nil) },
		"lost":     func(n *node, _ *kunci.Lock) { n.clock.leap(time.Hour) },
	} {
		node, client := scripted(t, usual)
		lock := acquire(t, client, "r")
		client.Close()
		node.clock.leap(50 * time.Minute)
		equal(t, lock.WaitHeld(background), nil)
		equal(t, len(goroutines()) > 0, true)

		end(node, lock)
		eventually(t, "nothing is left after the lock was "+name, func() bool {
			return node.open.Load() == 0 && len(goroutines()) == 0
		})
		equal(t, receive(t, async(lock.Release)) == nil, name == "released")
	}
}
