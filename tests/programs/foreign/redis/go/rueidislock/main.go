// Command rueidislock runs rueidislock against one server, or valkeylock, which has the same interface.
// Its argument is one of default, noloop, setpx and valkey.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
	"github.com/valkey-io/valkey-go"
	"github.com/valkey-io/valkey-go/valkeylock"

	. "kunci.example/foreign/redis/ground"
)

const (
	// With the default of 20 ms for each key, a busy machine makes a free lock look taken.
	tryNextAfter    = time.Second
	defaultValidity = 5 * time.Second
)

var (
	ctx  = context.Background()
	mode = os.Args[1]
)

type locker interface {
	WithContext(context.Context, string) (context.Context, context.CancelFunc, error)
	TryWithContext(context.Context, string) (context.Context, context.CancelFunc, error)
	ForceWithContext(context.Context, string) (context.Context, context.CancelFunc, error)
}

// connect leaves the library its defaults where a time is 0.
func connect(validity, interval time.Duration) locker {
	if mode == "valkey" {
		return Get(valkeylock.NewLocker(valkeylock.LockerOption{
			ClientOption: valkey.ClientOption{InitAddress: []string{Address}},
			KeyValidity:  validity, ExtendInterval: interval, TryNextAfter: tryNextAfter,
			NoLoopTracking: true,
		}))
	}
	return Get(rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption: rueidis.ClientOption{InitAddress: []string{Address}, DisableCache: mode == "setpx"},
		KeyValidity:  validity, ExtendInterval: interval, TryNextAfter: tryNextAfter,
		NoLoopTracking: mode == "noloop", FallbackSETPX: mode == "setpx",
	}))
}

func lock(locks locker, key string) Lock {
	var held context.Context
	var release context.CancelFunc
	isHeld := func() { Expect(held.Err() == nil, "the holder's context has ended") }
	return Lock{
		Try: func() bool {
			var err error
			held, release, err = locks.TryWithContext(ctx, key)
			Expect(err == nil || errors.Is(err, rueidislock.ErrNotLocked) || errors.Is(err, valkeylock.ErrNotLocked), fmt.Sprint(err))
			return err == nil
		},
		Wait: func() {
			var err error
			held, release, err = locks.WithContext(ctx, key)
			Must(err)
		},
		Renew: isHeld,
		Unlock: func() {
			isHeld()
			release()
		},
	}
}

// With tracking, a waiter has no timer: only the server's message wakes it.
func open(key string, ttl time.Duration) Lock {
	return lock(connect(ttl, ttl/3), key)
}

func keysOf(key string) []string {
	prefix := "rueidislock"
	if mode == "valkey" {
		prefix = "valkeylock"
	}
	return []string{prefix + ":0:" + key, prefix + ":1:" + key, prefix + ":2:" + key}
}

// hold takes a lock and waits for all three of its keys. With tracking, no renewal comes in time to tell of a loss.
func hold(key string) (context.Context, *redis.Client) {
	ttl := Long
	if mode == "setpx" {
		ttl = Short
	}
	held, _, err := connect(ttl, 0).WithContext(ctx, key)
	Must(err)
	other := redis.NewClient(&redis.Options{Addr: Address})
	Until("three keys", func() bool { return Get(other.Exists(ctx, keysOf(key)...).Result()) == 3 })
	Must(held.Err())
	return held, other
}

func deleted(key string) {
	held, other := hold(key)
	Must(other.Del(ctx, keysOf(key)...).Err())
	Until("the end of the holder's context", func() bool { return held.Err() != nil })
}

func forced(key string) {
	held, _ := hold(key)
	next, release, err := connect(Long, 0).ForceWithContext(ctx, key)
	Must(err)
	Until("the end of the holder's context", func() bool { return held.Err() != nil })
	Must(next.Err())
	release()
}

func expired(key string) {
	other := redis.NewClient(&redis.Options{Addr: Address})
	for _, name := range keysOf(key) {
		Must(other.Set(ctx, name, "a holder that died", 2*time.Second).Err())
	}
	waiter := open(key, Long)
	waiter.Wait()
	Expect(other.Get(ctx, keysOf(key)[0]).Val() != "a holder that died", "it was granted twice")
	waiter.Unlock()
}

func keptByDefault(key string) {
	Hold(lock(connect(0, 0), key), open(key, Long), defaultValidity+3*defaultValidity/2)
}

func main() {
	Run("foreign:", Checks(open), Tests{
		"a holder's context ends when its keys are deleted":    deleted,
		"a holder's context ends when a rival forces the lock": forced,
		"a waiter gets it when the keys expire":                expired,
		"it is kept for three renewals with the default times": keptByDefault,
	})
}
