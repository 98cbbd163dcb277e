// Driver counts the cycles of a Go library: driver LIBRARY ENDPOINTS CALLERS:MILLISECONDS...
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	kunci "kunci.example/kunci-client"
)

const ttlSeconds = 30

// A cycle acquires a resource and releases it.
type cycle func(resource string)

var libraries = map[string]func(context.Context, []string) cycle{"kunci": onKunci, "concurrency": onEtcd}

func onKunci(ctx context.Context, endpoints []string) cycle {
	client, err := kunci.Connect(ctx, kunci.Config{Endpoints: endpoints})
	check(err)
	return func(resource string) {
		lock, err := client.Acquire(ctx, resource, kunci.TTL(ttlSeconds*time.Second))
		check(err)
		check(lock.Release())
	}
}

// onEtcd makes one session for all locks, so that no cycle has to ask for a lease.
func onEtcd(ctx context.Context, endpoints []string) cycle {
	client, err := etcd.New(etcd.Config{Endpoints: endpoints})
	check(err)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttlSeconds))
	check(err)
	return func(resource string) {
		lock := concurrency.NewMutex(session, resource)
		check(lock.Lock(ctx))
		check(lock.Unlock(ctx))
	}
}

func cyclesPerSecond(once cycle, callers int, length time.Duration) float64 {
	var cycles atomic.Int64
	var group sync.WaitGroup
	start := time.Now()
	for caller := range callers {
		resource := fmt.Sprintf("bench/%d", caller)
		group.Go(func() {
			for time.Since(start) < length {
				once(resource)
				cycles.Add(1)
			}
		})
	}
	group.Wait()
	return float64(cycles.Load()) / time.Since(start).Seconds()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	once := libraries[os.Args[1]](context.Background(), strings.Split(os.Args[2], ","))
	for _, phase := range os.Args[3:] {
		var callers, milliseconds int
		_, err := fmt.Sscanf(phase, "%d:%d", &callers, &milliseconds)
		check(err)
		fmt.Println(cyclesPerSecond(once, callers, time.Duration(milliseconds)*time.Millisecond))
	}
}
