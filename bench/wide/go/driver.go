// Driver puts load on a server through the Go libraries and through bare protocols. ../loads.py describes its orders.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	kunci "kunci.example/kunci-client"
)

const ttl = 30 * time.Second

// A work prepares one caller on a name, and returns that caller's operation. `kind` is the part of the order after the colon.
type work func(kind, name string) func()

var works = map[string]work{"kunci": onKunci, "redsync": onRedsync, "native": onNative, "redis": onRedis, "http": onHTTP, "get": onPaths, "etcd": onEtcd}

var (
	ctx              = context.Background()
	endpoints        = strings.Split(os.Getenv("KUNCI_ENDPOINTS"), ",")
	secured, token   = access()
	library          = sync.OnceValue(func() *kunci.Client { return must(kunci.Connect(ctx, kunci.Config{})) })
	libraryOverRedis = sync.OnceValue(func() *redsync.Redsync {
		return redsync.New(goredis.NewPool(redis.NewClient(&redis.Options{Addr: endpoints[0], PoolSize: 64})))
	})
)

// access returns nil for a server without TLS.
func access() (*tls.Config, string) {
	if os.Getenv("KUNCI_CA_FILE") == "" {
		return nil, ""
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("KUNCI_CA_FILE"))))
	return &tls.Config{RootCAs: roots}, strings.TrimSpace(string(must(os.ReadFile(os.Getenv("KUNCI_ACCESS_TOKEN_FILE")))))
}

func onKunci(_, name string) func() {
	return func() { check(must(library().Acquire(ctx, name, kunci.TTL(ttl))).Release()) }
}

func onRedsync(_, name string) func() {
	return func() {
		mutex := libraryOverRedis().NewMutex(name, redsync.WithExpiry(ttl))
		check(mutex.Lock())
		must(mutex.Unlock())
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// unique returns a text that no other call returns, for request ids and new names.
func unique() string { return rand.Text() }

// run lets each caller repeat its operation for some time, and returns the number of operations.
func run(callers []func(), length time.Duration) int64 {
	var count atomic.Int64
	var group sync.WaitGroup
	end := time.Now().Add(length)
	for _, operation := range callers {
		group.Go(func() {
			for time.Until(end) > 0 {
				operation()
				count.Add(1)
			}
		})
	}
	group.Wait()
	return count.Load()
}

func main() {
	// Callers keep their connections from one order to the next.
	prepared := map[string]func(){}
	for orders := bufio.NewScanner(os.Stdin); orders.Scan(); {
		var what string
		var count, names, milliseconds int
		if _, err := fmt.Sscanf(orders.Text(), "hold %s %d", &what, &count); err == nil {
			crowds[what](count)
			fmt.Println(count)
			continue
		}
		must(fmt.Sscanf(orders.Text(), "run %s %d %d %d", &what, &count, &names, &milliseconds))
		protocol, kind, _ := strings.Cut(what, ":")
		callers := make([]func(), count)
		for caller := range callers {
			key := fmt.Sprint(what, caller, names)
			if prepared[key] == nil {
				prepared[key] = works[protocol](kind, fmt.Sprintf("bench/%s-%s-%d", protocol, kind, caller%names))
			}
			callers[caller] = prepared[key]
		}
		fmt.Println(run(callers, time.Duration(milliseconds)*time.Millisecond))
	}
}
