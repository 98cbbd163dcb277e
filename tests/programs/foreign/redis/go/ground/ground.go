// Package ground has what the Go suites share: the server's address, a runner, and the checks that every lock must pass.
package ground

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Long is a TTL whose end no test waits for.
	Long = 90 * time.Second
	// Short is a TTL that is renewed every Period.
	Short  = 3 * time.Second
	Period = time.Second
	// Timeout is how long a test waits for what must happen.
	Timeout = 20 * time.Second
)

// Address is the server under test.
var Address = os.Getenv("FOREIGN_HOST") + ":" + os.Getenv("FOREIGN_PORT")

// Lock is a handle on one lock, with connections of its own. Its functions panic at an error.
type Lock struct {
	Try    func() bool
	Unlock func()
	// Wait takes the lock when it is free. Nil if the library can't wait: Try is then repeated.
	Wait func()
	// Renew is called every Period. Where the library renews by itself, it checks that the lock is still held, or is nil.
	Renew func()
}

func (lock Lock) take() {
	if lock.Wait != nil {
		lock.Wait()
	} else {
		Until("the lock", lock.Try)
	}
}

// Tests are named functions of a key that no other test uses. They fail by a panic.
type Tests map[string]func(key string)

// Expect fails the test unless the condition holds.
func Expect(holds bool, what string) {
	if !holds {
		panic(what)
	}
}

// Must fails the test at an error.
func Must(err error) {
	if err != nil {
		panic(err)
	}
}

// Get gives the value of a call that must not fail.
func Get[T any](value T, err error) T {
	Must(err)
	return value
}

// Done fails the test unless a call did what it was asked to.
func Done(did bool, err error) {
	Expect(Get(did, err), "it was refused")
}

// Until waits for a condition.
func Until(what string, holds func() bool) {
	for end := time.Now().Add(Timeout); !holds(); time.Sleep(20 * time.Millisecond) {
		Expect(time.Now().Before(end), what+": not in time")
	}
}

// Start runs a function beside the caller; its end or its panic arrives on the channel.
func Start(body func()) <-chan error {
	ended := make(chan error, 1)
	go func() {
		defer func() {
			if fault := recover(); fault != nil {
				ended <- fmt.Errorf("%v", fault)
			}
			close(ended)
		}()
		body()
	}()
	return ended
}

func finish(ended <-chan error, timeout time.Duration) error {
	select {
	case err := <-ended:
		return err
	case <-time.After(timeout):
		return errors.New("no end within " + timeout.String())
	}
}

// Hold has a rival try to take the lock for a time, while the holder keeps it.
func Hold(holder, rival Lock, span time.Duration) {
	holder.take()
	for began, renewed := time.Now(), time.Now(); time.Since(began) < span; time.Sleep(100 * time.Millisecond) {
		Expect(!rival.Try(), fmt.Sprint("a rival got it after ", time.Since(began)))
		if holder.Renew != nil && time.Since(renewed) >= Period {
			renewed = time.Now()
			holder.Renew()
		}
	}
	holder.Unlock()
	rival.take()
	rival.Unlock()
}

// Checks gives the tests that every lock must pass.
func Checks(open func(key string, ttl time.Duration) Lock) Tests {
	return Tests{
		"it is taken once and given back": func(key string) {
			holder, rival := open(key, Long), open(key, Long)
			Expect(holder.Try(), "a free lock was refused")
			Expect(!rival.Try(), "it was granted twice")
			holder.Unlock()
			Expect(rival.Try(), "it wasn't given back")
			rival.Unlock()
		},
		"a waiter gets it after an unlock": func(key string) {
			holder, rival := open(key, Long), open(key, Long)
			holder.take()
			waiter := Start(rival.take)
			select {
			case err := <-waiter:
				panic(fmt.Sprint("the waiter didn't wait: ", err))
			case <-time.After(time.Second):
			}
			holder.Unlock()
			Must(finish(waiter, Timeout))
			rival.Unlock()
		},
		"it is kept for three renewals beyond its TTL": func(key string) {
			Hold(open(key, Short), open(key, Long), Short+3*Period)
		},
		"workers never overlap": func(key string) {
			var inside atomic.Int32
			var workers []<-chan error
			for range 6 {
				lock := open(key, Long)
				workers = append(workers, Start(func() {
					for range 4 {
						lock.take()
						found := inside.Add(1)
						time.Sleep(10 * time.Millisecond)
						inside.Add(-1)
						lock.Unlock()
						Expect(found == 1, "two were inside at once")
					}
				}))
			}
			for _, worker := range workers {
				Must(<-worker)
			}
		},
	}
}

// Run runs the tests side by side on keys with this prefix, writes a line for each, and ends the program.
func Run(prefix string, groups ...Tests) {
	results := Get(os.OpenFile(os.Getenv("FOREIGN_RESULTS"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644))
	var running sync.WaitGroup
	var status atomic.Int32
	for _, tests := range groups {
		for name, test := range tests {
			running.Go(func() {
				outcome := map[string]string{"test": name, "outcome": "passed", "detail": ""}
				if err := finish(Start(func() { test(prefix + rand.Text()) }), 2*Timeout); err != nil {
					status.Store(1)
					outcome["outcome"], outcome["detail"] = "failed", err.Error()
				}
				fmt.Println(outcome["outcome"], name, outcome["detail"])
				Must(json.NewEncoder(results).Encode(outcome))
			})
		}
	}
	running.Wait()
	os.Exit(int(status.Load()))
}
