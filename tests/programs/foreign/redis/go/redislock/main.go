// Command redislock runs bsm/redislock, on go-redis, against one server.
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"

	. "kunci.example/foreign/redis/ground"
)

var ctx = context.Background()

func client() *redislock.Client {
	return redislock.New(redis.NewClient(&redis.Options{Addr: Address}))
}

func retrying() *redislock.Options {
	return &redislock.Options{RetryStrategy: redislock.LinearBackoff(50 * time.Millisecond)}
}

func isRefused(_ *redislock.Lock, err error) bool {
	Expect(err == nil || errors.Is(err, redislock.ErrNotObtained), fmt.Sprint(err))
	return err != nil
}

func open(key string, ttl time.Duration) Lock {
	locks := client()
	var held *redislock.Lock
	return Lock{
		Try: func() bool {
			var err error
			held, err = locks.Obtain(ctx, key, ttl, nil)
			return !isRefused(held, err)
		},
		Wait:   func() { held = Get(locks.Obtain(ctx, key, ttl, retrying())) },
		Renew:  func() { Must(held.Refresh(ctx, ttl, nil)) },
		Unlock: func() { Must(held.Release(ctx)) },
	}
}

func lost(key string) {
	first := Get(client().Obtain(ctx, key, time.Second, nil))
	second := Get(client().Obtain(ctx, key, Long, retrying()))
	Expect(first.Refresh(ctx, Long, nil) != nil, "who lost the lock could refresh it")
	Expect(errors.Is(first.Release(ctx), redislock.ErrLockNotHeld), "who lost the lock could release it")
	Expect(Get(first.TTL(ctx)) == 0, "a lost lock has time left")
	left := Get(second.TTL(ctx))
	Expect(left > Long-Timeout && left <= Long, fmt.Sprint(left, " are left"))
	Must(second.Release(ctx))
}

func takenAgainByToken(key string) {
	first := Get(client().Obtain(ctx, key, Long, &redislock.Options{Metadata: "first"}))
	second := Get(client().Obtain(ctx, key, Long, &redislock.Options{Token: first.Token(), Metadata: "second"}))
	Expect(errors.Is(first.Release(ctx), redislock.ErrLockNotHeld), "the value wasn't replaced")
	Expect(isRefused(client().Obtain(ctx, key, Long, nil)), "it was granted twice")
	Must(second.Release(ctx))
}

func allOrNone(key string) {
	a, b, c := key+"/a", key+"/b", key+"/c"
	both := Get(client().ObtainMulti(ctx, []string{a, b}, Long, nil))
	Expect(isRefused(client().ObtainMulti(ctx, []string{c, b}, Long, nil)), "a key was granted twice")
	Must(Get(client().Obtain(ctx, c, Long, nil)).Release(ctx))
	Must(both.Refresh(ctx, Long, nil))
	Must(both.Release(ctx))
	Must(Get(client().ObtainMulti(ctx, []string{a, b, c}, Long, nil)).Release(ctx))
}

func main() {
	Run("foreign:redislock:", Checks(open), Tests{
		"who lost a lock can neither refresh nor release it": lost,
		"who knows the token takes a lock again":             takenAgainByToken,
		"several keys are taken all or none":                 allOrNone,
	})
}
