// Command locks runs redsync, on go-redis, against one server.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

var locks *redsync.Redsync
var failed bool

// mutex gives a lock that lasts long, and whose calls may take long, unless the options say otherwise.
func mutex(name string, options ...redsync.Option) *redsync.Mutex {
	patient := []redsync.Option{redsync.WithExpiry(time.Minute), redsync.WithTimeoutFactor(0.5), redsync.WithTries(200)}
	return locks.NewMutex(name, append(patient, options...)...)
}

func expect(holds bool, what string) {
	if !holds {
		panic(what)
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func done(did bool, err error) {
	must(err)
	expect(did, "it was refused")
}

func isTaken(err error) bool {
	var taken *redsync.ErrTaken
	return errors.As(err, &taken) || errors.Is(err, redsync.ErrFailed)
}

func test(name string, body func(key string)) {
	outcome := map[string]string{"test": name, "outcome": "passed", "detail": ""}
	func() {
		defer func() {
			if fault := recover(); fault != nil {
				failed = true
				outcome["outcome"], outcome["detail"] = "failed", fmt.Sprint(fault)
			}
		}()
		body(fmt.Sprintf("foreign:redsync:%d", time.Now().UnixNano()))
	}()
	fmt.Println(outcome["outcome"], name, outcome["detail"])
	file, err := os.OpenFile(os.Getenv("FOREIGN_RESULTS"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	must(err)
	defer file.Close()
	must(json.NewEncoder(file).Encode(outcome))
}

func takenOnce(key string) {
	first, second := mutex(key), mutex(key)
	must(first.Lock())
	expect(isTaken(second.TryLock()), "it was granted twice")
	done(first.Valid())
	done(first.Unlock())
	must(second.TryLock())
	done(second.Unlock())
}

func extended(key string) {
	short := mutex(key, redsync.WithExpiry(2*time.Second))
	must(short.Lock())
	long := mutex(key, redsync.WithValue(short.Value()))
	done(long.Extend())
	time.Sleep(2200 * time.Millisecond)
	expect(isTaken(mutex(key).TryLock()), "it ended at its first time")
	done(long.Unlock())
}

func lost(key string) {
	first, second := mutex(key, redsync.WithExpiry(time.Second)), mutex(key)
	must(first.Lock())
	must(second.Lock())
	extended, _ := first.Extend()
	unlocked, _ := first.Unlock()
	expect(!extended && !unlocked, "who lost the lock could change it")
	done(second.Unlock())
	_, err := first.Unlock()
	expect(errors.Is(err, redsync.ErrLockAlreadyExpired), fmt.Sprint("expected an expired lock, found ", err))
}

func takenAgainOnExtend(key string) {
	first := mutex(key, redsync.WithSetNXOnExtend())
	must(first.Lock())
	done(first.Unlock())
	done(first.Extend())
	expect(isTaken(mutex(key).TryLock()), "it wasn't taken again")
	done(first.Unlock())
}

func waitIsGivenUp(key string) {
	first := mutex(key)
	must(first.Lock())
	expect(isTaken(mutex(key, redsync.WithTries(3)).Lock()), "it was granted twice")
	done(first.Unlock())
}

func workersNeverOverlap(key string) {
	var inside atomic.Int32
	errs := make(chan error)
	for range 10 {
		go func() {
			lock := mutex(key)
			if err := lock.Lock(); err != nil {
				errs <- err
				return
			}
			found := inside.Add(1)
			time.Sleep(10 * time.Millisecond)
			inside.Add(-1)
			_, err := lock.Unlock()
			if found != 1 {
				err = errors.New("two were inside at once")
			}
			errs <- err
		}()
	}
	for range 10 {
		must(<-errs)
	}
}

func main() {
	address := os.Getenv("FOREIGN_HOST") + ":" + os.Getenv("FOREIGN_PORT")
	locks = redsync.New(goredis.NewPool(redis.NewClient(&redis.Options{Addr: address})))
	test("a mutex is taken once, and given back", takenOnce)
	test("a mutex is extended by who knows its value", extended)
	test("who lost a mutex can neither extend nor unlock it", lost)
	test("an extension takes a free mutex again, where that is asked for", takenAgainOnExtend)
	test("a wait is given up", waitIsGivenUp)
	test("workers under one mutex never overlap", workersNeverOverlap)
	if failed {
		os.Exit(1)
	}
}
