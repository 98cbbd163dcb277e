// Command gozero runs the RedisLock of the go-zero framework against one server.
package main

import (
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/zeromicro/go-zero/core/stores/redis"

	. "kunci.example/foreign/redis/ground"
)

var opened atomic.Int32

func redisLock(key string, ttl time.Duration) *redis.RedisLock {
	// go-zero keeps one pool for each spelling of an address, so zeros before the port give a lock its own connections.
	address := os.Getenv("FOREIGN_HOST") + ":" + strings.Repeat("0", int(opened.Add(1))) + os.Getenv("FOREIGN_PORT")
	lock := redis.NewRedisLock(Get(redis.NewRedis(redis.RedisConf{Host: address, Type: redis.NodeType, PingTimeout: Timeout})), key)
	lock.SetExpire(int(ttl.Seconds()))
	return lock
}

func open(key string, ttl time.Duration) Lock {
	// It adds half a second to every TTL.
	lock := redisLock(key, ttl-time.Second/2)
	return Lock{
		Try:    func() bool { return Get(lock.Acquire()) },
		Renew:  func() { Done(lock.Acquire()) },
		Unlock: func() { Done(lock.Release()) },
	}
}

func lost(key string) {
	first, second := redisLock(key, time.Second), redisLock(key, Long)
	Done(first.Acquire())
	Until("the end of the lock", func() bool { return Get(second.Acquire()) })
	Expect(!Get(first.Acquire()) && !Get(first.Release()), "who lost the lock could change it")
	Done(second.Release())
}

func main() {
	Run("foreign:go-zero:", Checks(open), Tests{"who lost a lock can neither renew nor release it": lost})
}
