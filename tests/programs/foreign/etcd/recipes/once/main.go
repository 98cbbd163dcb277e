// Command once counts the versions of keys under mutexes, with etcd's Go client. The tests of ../../../once drive it.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const pairs = 4

var ctx = context.Background()

// surely repeats a call after the one error that says that nothing has changed.
func surely(call func() error) error {
	for {
		if err := call(); !errors.Is(err, rpctypes.ErrNoLeader) {
			return err
		}
	}
}

func round(session *concurrency.Session, mutex *concurrency.Mutex, key string, writes *atomic.Int64) (err error) {
	if err := surely(func() error { return mutex.Lock(ctx) }); err != nil {
		return err
	}
	for i := 0; i < 4 && err == nil; i++ {
		before := writes.Add(1) - 1
		err = surely(func() error {
			put, err := session.Client().Put(ctx, key, "", clientv3.WithPrevKV(), clientv3.WithLease(session.Lease()))
			if err == nil && put.PrevKv.Version != before+1 {
				return fmt.Errorf("after %d writes the version is %d", before, put.PrevKv.Version)
			}
			return err
		})
	}
	return errors.Join(err, surely(func() error { return mutex.Unlock(ctx) }))
}

func get[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	client := get(clientv3.New(clientv3.Config{Endpoints: os.Args[1:]}))
	var writes [pairs]atomic.Int64
	var rounds [2 * pairs]atomic.Int64
	var hasEnded [2 * pairs]atomic.Bool
	var isOver atomic.Bool
	var workers sync.WaitGroup
	for number := range rounds {
		session, key := get(concurrency.NewSession(client)), fmt.Sprint("counter", number/2)
		if number%2 == 0 {
			get(client.Put(ctx, key, "", clientv3.WithLease(session.Lease())))
		}
		mutex := concurrency.NewMutex(session, fmt.Sprint("mutex", number/2))
		workers.Go(func() {
			defer hasEnded[number].Store(true)
			for ; !isOver.Load(); rounds[number].Add(1) {
				if err := round(session, mutex, key, &writes[number/2]); err != nil {
					fmt.Printf("%s: %q\n", key, err)
					return
				}
			}
		})
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); fmt.Println("worked") {
		for number := range rounds {
			rounds[number].Store(0)
		}
		for number := range rounds {
			for rounds[number].Load() < 2 && !hasEnded[number].Load() {
				time.Sleep(10 * time.Millisecond)
			}
		}
	}
	isOver.Store(true)
	workers.Wait()
	fmt.Println("checked")
}
