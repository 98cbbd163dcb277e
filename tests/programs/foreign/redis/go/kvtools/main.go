// Waits for a lock of kvtools/redis, and releases it. The arguments are an address and a key.
package main

import (
	"context"
	"log"
	"os"

	"github.com/kvtools/redis"
)

func main() {
	ctx := context.Background()
	// The script that releases a lock reads its value as JSON.
	store, err := redis.NewWithCodec(ctx, os.Args[1:2], nil, &redis.JSONCodec{})
	check(err)
	lock, err := store.NewLock(ctx, os.Args[2], nil)
	check(err)
	_, err = lock.Lock(ctx)
	check(err)
	check(lock.Unlock(ctx))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
