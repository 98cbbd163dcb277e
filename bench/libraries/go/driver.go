// Driver counts the cycles of a Go library: driver LIBRARY ENDPOINTS CALLERS:MILLISECONDS...
// With `hold SHAPE` after the endpoints, it holds locks in sessions instead.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	kunci "kunci.example/kunci-client"
)

const ttlSeconds = 30

// A load runs one caller for each resource until the end, and returns the number of cycles.
type load func(resources []string, end time.Time) int64

var libraries = map[string]func(endpoints []string) load{"raw": onRaw, "kunci": onKunci, "concurrency": onEtcd, "hot-etcd-mutex": onOneEtcdMutex}

func onKunci(endpoints []string) load {
	ctx := context.Background()
	client, err := kunci.Connect(ctx, kunci.Config{Endpoints: endpoints})
	check(err)
	return onGoroutines(func(resource string) {
		lock, err := client.Acquire(ctx, resource, kunci.TTL(ttlSeconds*time.Second))
		check(err)
		check(lock.Release())
	})
}

// onEtcd makes one session for all locks, so that no cycle has to ask for a lease.
func onEtcd(endpoints []string) load {
	ctx := context.Background()
	client, err := etcd.New(etcd.Config{Endpoints: endpoints})
	check(err)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttlSeconds))
	check(err)
	return onGoroutines(func(resource string) {
		lock := concurrency.NewMutex(session, resource)
		check(lock.Lock(ctx))
		check(lock.Unlock(ctx))
	})
}

// onOneEtcdMutex lets all callers compete for one mutex, which tells them apart by their sessions.
func onOneEtcdMutex(endpoints []string) load {
	ctx := context.Background()
	client, err := etcd.New(etcd.Config{Endpoints: endpoints})
	check(err)
	var sessions sync.Map
	return onGoroutines(func(caller string) {
		session, ok := sessions.Load(caller)
		if !ok {
			begun, err := concurrency.NewSession(client, concurrency.WithTTL(ttlSeconds))
			check(err)
			session, _ = sessions.LoadOrStore(caller, begun)
		}
		lock := concurrency.NewMutex(session.(*concurrency.Session), "hot")
		check(lock.Lock(ctx))
		check(lock.Unlock(ctx))
	})
}

func onGoroutines(cycle func(resource string)) load {
	return func(resources []string, end time.Time) int64 {
		var cycles atomic.Int64
		var group sync.WaitGroup
		for _, resource := range resources {
			group.Go(func() {
				for time.Until(end) > 0 {
					cycle(resource)
					cycles.Add(1)
				}
			})
		}
		group.Wait()
		return cycles.Load()
	}
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	if os.Args[3] == "hold" {
		holdInSessions(os.Args[1], strings.Split(os.Args[2], ","), os.Args[4])
		return
	}
	run := libraries[os.Args[1]](strings.Split(os.Args[2], ","))
	for _, phase := range os.Args[3:] {
		var callers, milliseconds int
		_, err := fmt.Sscanf(phase, "%d:%d", &callers, &milliseconds)
		check(err)
		resources := make([]string, callers)
		for caller := range resources {
			resources[caller] = fmt.Sprintf("bench/%d", caller)
		}
		start, used := time.Now(), processorTime()
		cycles := run(resources, start.Add(time.Duration(milliseconds)*time.Millisecond))
		fmt.Println(cycles, time.Since(start).Seconds(), (processorTime() - used).Seconds())
	}
}
