// What the tests share: waits with a generous limit, and the check for goroutines that are left.

package kunci_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

const limit = 30 * time.Second

var (
	background = context.Background()
	// long is a TTL that no stall of the machine outlasts.
	long   = kunci.TTL(time.Hour)
	errOwn = errors.New("the test's own error")
)

func TestMain(m *testing.M) {
	if os.Getenv(reportVariable) != "" {
		sendReport()
		return
	}
	// The settings of the developer's own cluster must not reach a test.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "KUNCI_") && name != "KUNCI_BIN" {
			os.Unsetenv(name)
		}
	}
	if m.Run() == 0 && !becomes(func() bool { return len(goroutines()) == 0 }) {
		log.Fatalf("goroutines are left:\n%s", strings.Join(goroutines(), "\n\n"))
	}
}

// goroutines returns the stacks that have a frame of the library.
func goroutines() (stacks []string) {
	frame := regexp.MustCompile(`kunci\.example/kunci-client[./]`)
	all := make([]byte, 1<<20)
	for _, stack := range strings.Split(string(all[:runtime.Stack(all, true)]), "\n\n") {
		if frame.MatchString(stack) {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}

func becomes(condition func() bool) bool {
	for began := time.Now(); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > limit {
			return false
		}
	}
	return true
}

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	if !becomes(condition) {
		t.Fatalf("waited in vain until %s", what)
	}
}

func receive[T any](t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(limit):
		t.Fatal("nothing came")
	}
	return value
}

func async(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return result
}

func errOf[T any](_ T, err error) error { return err }

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// is checks that err is an *Error, and each of the targets.
func is(t *testing.T, err error, targets ...error) (failure *kunci.Error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) || !errors.As(err, &failure) {
			t.Fatalf("got %v, want %v", err, target)
		}
	}
	return failure
}

func says(t *testing.T, value any, words string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(value), words) {
		t.Fatalf("got %q, want %q in it", value, words)
	}
}

func acquire(t *testing.T, client *kunci.Client, resource string, opts ...kunci.Option) *kunci.Lock {
	t.Helper()
	lock, err := client.Acquire(background, resource, append(opts, long)...)
	equal(t, err, nil)
	return lock
}

func status(t *testing.T, client *kunci.Client, resource string) kunci.Status {
	t.Helper()
	status, err := client.Status(background, resource)
	equal(t, err, nil)
	return status
}

func awaitWaiters(t *testing.T, client *kunci.Client, resource string, count int) {
	t.Helper()
	eventually(t, fmt.Sprint(count, " wait"), func() bool { return status(t, client, resource).Waiters == count })
}

// A stillClock moves only when a test says so. Like a suspend, a leap wakes nobody.
type stillClock struct {
	now  atomic.Int64
	wake func() // of the one client that uses it
}

func (c *stillClock) Now() time.Duration        { return time.Duration(c.now.Load()) }
func (c *stillClock) OnAdvance(f func()) func() { c.wake = f; return func() {} }
func (c *stillClock) leap(d time.Duration)      { c.now.Add(int64(d)) }
