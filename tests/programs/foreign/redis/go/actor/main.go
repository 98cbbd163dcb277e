// Two go-redis clients that find their node through Sentinel. own/conftest.py describes the orders.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"
)

const ttl = 5 * time.Minute

func main() {
	var clients [2]*redis.Client
	var locks [2]*redislock.Lock
	for i := range clients {
		clients[i] = redis.NewFailoverClient(&redis.FailoverOptions{
			SentinelAddrs: strings.Split(os.Args[1], ","), MasterName: os.Args[2], Password: os.Args[3],
		})
	}
	for ctx := context.Background(); ; {
		var client int
		var verb, name string
		_, err := fmt.Scan(&client, &verb, &name)
		switch {
		case err != nil:
			return
		case verb == "try":
			locks[client], err = redislock.Obtain(ctx, clients[client], name, ttl, nil)
		case verb == "renew":
			err = locks[client].Refresh(ctx, ttl, nil)
		default:
			err = locks[client].Release(ctx)
		}
		if err == nil || errors.Is(err, redislock.ErrNotObtained) {
			fmt.Println(err == nil)
		} else {
			fmt.Printf("%q\n", err)
		}
	}
}
