// Two rueidis clients that find their node through Sentinel. own/conftest.py describes the orders.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/redis/rueidis"
)

var scripts = map[string]string{
	"try":     "return redis.call('set', KEYS[1], ARGV[1], 'nx', 'ex', 300) and 1 or 0",
	"renew":   "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('expire', KEYS[1], 300) or 0",
	"release": "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0",
}

func main() {
	var clients [2]rueidis.Client
	for i := range clients {
		client, err := rueidis.NewClient(rueidis.ClientOption{
			InitAddress: strings.Split(os.Args[1], ","), Sentinel: rueidis.SentinelOption{MasterSet: os.Args[2]}, Password: os.Args[3],
		})
		if err != nil {
			log.Fatal(err)
		}
		clients[i] = client
	}
	for {
		var client int
		var verb, name string
		if _, err := fmt.Scan(&client, &verb, &name); err != nil {
			return
		}
		command := clients[client].B().Eval().Script(scripts[verb]).Numkeys(1).Key(name).Arg(strconv.Itoa(client)).Build()
		if isDone, err := clients[client].Do(context.Background(), command).AsBool(); err == nil {
			fmt.Println(isDone)
		} else {
			fmt.Printf("%q\n", err)
		}
	}
}
