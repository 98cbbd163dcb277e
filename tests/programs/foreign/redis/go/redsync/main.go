// Command redsync runs redsync, on go-redis, against one server, or against three with the argument "three".
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/go-redsync/redsync/v4"
	pools "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	. "kunci.example/foreign/redis/ground"
)

var addresses = []string{Address}

// mutex gives a lock that lasts long, and whose calls may take long, unless the options say otherwise.
func mutex(name string, options ...redsync.Option) *redsync.Mutex {
	var servers []pools.Pool
	for _, address := range addresses {
		servers = append(servers, goredis.NewPool(redis.NewClient(&redis.Options{Addr: address})))
	}
	retrying := []redsync.Option{redsync.WithExpiry(Long), redsync.WithTimeoutFactor(0.5), redsync.WithTries(200)}
	return redsync.New(servers...).NewMutex(name, append(retrying, options...)...)
}

func isTaken(err error) bool {
	var taken *redsync.ErrTaken
	return errors.As(err, &taken) || errors.Is(err, redsync.ErrFailed)
}

func open(key string, ttl time.Duration) Lock {
	lock := mutex(key, redsync.WithExpiry(ttl))
	return Lock{
		Try: func() bool {
			err := lock.TryLock()
			Expect(err == nil || isTaken(err), fmt.Sprint(err))
			return err == nil
		},
		Wait:   func() { Must(lock.Lock()) },
		Renew:  func() { Done(lock.Extend()) },
		Unlock: func() { Done(lock.Unlock()) },
	}
}

func extended(key string) {
	short := mutex(key, redsync.WithExpiry(2*time.Second))
	Must(short.Lock())
	Done(short.Valid())
	long := mutex(key, redsync.WithValue(short.Value()))
	Done(long.Extend())
	time.Sleep(2200 * time.Millisecond)
	Expect(isTaken(mutex(key).TryLock()), "it ended at its first time")
	Done(long.Unlock())
}

func lost(key string) {
	first, second := mutex(key, redsync.WithExpiry(time.Second)), mutex(key)
	Must(first.Lock())
	Must(second.Lock())
	extended, _ := first.Extend()
	unlocked, _ := first.Unlock()
	Expect(!extended && !unlocked, "who lost the lock could change it")
	Done(second.Unlock())
	_, err := first.Unlock()
	Expect(errors.Is(err, redsync.ErrLockAlreadyExpired), fmt.Sprint("expected an expired lock, found ", err))
}

func takenAgainOnExtend(key string) {
	first := mutex(key, redsync.WithSetNXOnExtend())
	Must(first.Lock())
	Done(first.Unlock())
	Done(first.Extend())
	Expect(isTaken(mutex(key).TryLock()), "it wasn't taken again")
	Done(first.Unlock())
}

func waitIsGivenUp(key string) {
	first := mutex(key)
	Must(first.Lock())
	Expect(isTaken(mutex(key, redsync.WithTries(3)).Lock()), "it was granted twice")
	Done(first.Unlock())
}

func onEveryAddress(key string) {
	lock := mutex(key)
	Must(lock.Lock())
	for _, address := range addresses {
		value := Get(redis.NewClient(&redis.Options{Addr: address}).Get(context.Background(), key).Result())
		Expect(value == lock.Value(), address+" has another value")
	}
	Done(lock.Unlock())
}

func main() {
	if slices.Contains(os.Args[1:], "three") {
		addresses = strings.Split(os.Getenv("FOREIGN_REDLOCK_ADDRESSES"), ",")
		Expect(len(addresses) == 3, "FOREIGN_REDLOCK_ADDRESSES must hold three of host:port, with commas between them")
		Run("redlock:redsync:", Checks(open), Tests{"every address shows the holder's value": onEveryAddress})
	}
	Run("foreign:redsync:", Checks(open), Tests{
		"a mutex is extended by who knows its value":                     extended,
		"who lost a mutex can neither extend nor unlock it":              lost,
		"an extension takes a free mutex again, where that is asked for": takenAgainOnExtend,
		"a wait is given up": waitIsGivenUp,
	})
}
