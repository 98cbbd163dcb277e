// This file fills a server with state, which lasts as long as a row takes.

package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	kunci "kunci.example/kunci-client"
)

const (
	// listedCount is how many locks the reads find under `listed/`, and how many keys under `keys/`.
	listedCount    = 100
	waitersPerName = 5
	keysPerLease   = 100
	// atOnce is below the number of unanswered requests at which a node stops reading a connection.
	atOnce = 2000
)

// kept has what the garbage collector must not close.
var kept []any

var crowds = map[string]func(count int){
	"listed":      func(count int) { holdLocks("listed", count) },
	"locks":       func(count int) { holdLocks("crowd", count) },
	"listed-keys": func(count int) { holdKeys("keys", count) },
	"keys":        func(count int) { holdKeys("crowd", count) },
	"sessions": func(count int) {
		askAll(numbered(count, func(int) string { return "B " + newSecret() + " 3600" }))
	},
	"jobs": func(count int) {
		grants := askAll(numbered(count, func(n int) string { return fmt.Sprintf("A crowd/%d 3600 try every=86400", n) }))
		askAll(numbered(count, func(n int) string {
			return fmt.Sprintf("R %s %s done=true", strings.Fields(grants[n])[2], field(grants[n], "lease"))
		}))
	},
	"waiters": func(count int) {
		holdLocks("crowd", count/waitersPerName)
		waits := numbered(count, func(n int) string { return fmt.Sprintf("A crowd/%d 30 3600 req=%d", n/waitersPerName, n) })
		for part := range slices.Chunk(waits, atOnce) {
			send(dialNative(), part)
		}
	},
	"watchers": func(count int) {
		for watcher := range count {
			go io.Copy(io.Discard, open("GET", fmt.Sprintf("/events?prefix=crowd%%2F%d%%2F", watcher), nil))
		}
	},
	"kunci": func(count int) {
		for n := range count {
			kept = append(kept, must(library().Acquire(ctx, fmt.Sprint("held/", n), kunci.TTL(10*time.Second))))
		}
	},
}

func numbered(count int, line func(n int) string) (lines []string) {
	for n := range count {
		lines = append(lines, line(n))
	}
	return lines
}

func send(c connection, requests []string) {
	kept = append(kept, c)
	must(io.WriteString(c, strings.Join(requests, "\n")+"\n"))
}

// askAll sends native requests in batches, and returns the responses in the order of their arrival.
func askAll(requests []string) (responses []string) {
	c := dialNative()
	for part := range slices.Chunk(requests, atOnce) {
		send(c, part)
		for _, request := range part {
			responses = append(responses, c.expect(request[:2]))
		}
	}
	return responses
}

func holdLocks(namespace string, count int) {
	askAll(numbered(count, func(n int) string { return fmt.Sprintf("A %s/%d 3600 try req=%s owner=bench", namespace, n, unique()) }))
}

// holdKeys makes the keys that the mutexes of some sessions would make in etcd.
func holdKeys(namespace string, count int) {
	keys := numbered(count, func(n int) string { return fmt.Sprint(namespace, "/", n) })
	var group sync.WaitGroup
	room := make(chan struct{}, 16)
	for part := range slices.Chunk(keys, keysPerLease) {
		room <- struct{}{}
		group.Go(func() {
			lease := etcd.WithLease(must(etcdClient().Grant(ctx, 3600)).ID)
			var puts []etcd.Op
			for _, key := range part {
				puts = append(puts, etcd.OpPut(key, "", lease))
			}
			must(etcdClient().Txn(ctx).Then(puts...).Commit())
			<-room
		})
	}
	group.Wait()
}
