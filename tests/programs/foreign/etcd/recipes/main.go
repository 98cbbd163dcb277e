// Command recipes runs the barriers and locks of etcd's Go client against a server.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// How long a call has to stay blocked to count as waiting.
const quiet = 500 * time.Millisecond

var ctx = context.Background()

func fresh(name string) string { return fmt.Sprintf("foreign/%s/%d", name, time.Now().UnixNano()) }

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func get[T any](value T, err error) T {
	must(err)
	return value
}

func expect(holds bool, what string) {
	if !holds {
		panic(what)
	}
}

// connect gives a client with a connection of its own.
func connect() *clientv3.Client {
	address := os.Getenv("FOREIGN_HOST") + ":" + os.Getenv("FOREIGN_PORT")
	return get(clientv3.New(clientv3.Config{Endpoints: []string{address}, DialTimeout: 5 * time.Second}))
}

func session(ttl int) *concurrency.Session {
	return get(concurrency.NewSession(connect(), concurrency.WithTTL(ttl)))
}

// A call is a function that runs in the background.
type call chan error

func start(body func() error) call {
	done := make(call, 1)
	go func() {
		defer func() {
			if why := recover(); why != nil {
				done <- fmt.Errorf("%v", why)
			}
		}()
		done <- body()
	}()
	return done
}

func (c call) waits(span time.Duration, who string) {
	select {
	case err := <-c:
		panic(fmt.Sprintf("%s didn't wait (error: %v)", who, err))
	case <-time.After(span):
	}
}

func (c call) ends(who string) {
	select {
	case err := <-c:
		must(err)
	case <-time.After(10 * time.Second):
		panic(who + " still waits")
	}
}

// test runs one test, which fails by a panic, and reports it; it says whether the test passed.
func test(name string, body func()) bool {
	outcome := map[string]string{"test": name, "outcome": "passed", "detail": ""}
	select {
	case err := <-start(func() error { body(); return nil }):
		if err != nil {
			outcome["outcome"], outcome["detail"] = "failed", err.Error()
		}
	case <-time.After(30 * time.Second):
		outcome["outcome"], outcome["detail"] = "failed", "took longer than 30 s"
	}
	fmt.Println(outcome["outcome"], name, outcome["detail"])
	if path := os.Getenv("FOREIGN_RESULTS"); path != "" {
		file := get(os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644))
		defer file.Close()
		must(json.NewEncoder(file).Encode(outcome))
	}
	return outcome["outcome"] == "passed"
}

func main() {
	status := 0
	for _, one := range tests {
		if !test(one.name, one.body) {
			status = 1
		}
	}
	os.Exit(status)
}
