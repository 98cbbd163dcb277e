package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	kunci "kunci.example/kunci-client"
)

// clientsAtOnce is how many clients take their locks at the same time.
const clientsAtOnce = 50

// A holder is one client. It takes the locks in a new session, and returns a check for each, which says whether it is lost.
type holder func(session int, resources []string) []func() bool

var holders = map[string]func(endpoints []string, ttl time.Duration) holder{"kunci": kunciHolder, "concurrency": etcdHolder}

func kunciHolder(endpoints []string, ttl time.Duration) holder {
	ctx := context.Background()
	client, err := kunci.ConnectWith(ctx, kunci.Config{Endpoints: endpoints}, kunci.Sessions(true))
	check(err)
	return func(session int, resources []string) (lost []func() bool) {
		for _, resource := range resources {
			// A client has one session for each TTL.
			lock, err := client.Acquire(ctx, resource, kunci.TTL(ttl+time.Duration(session)*time.Millisecond))
			check(err)
			lost = append(lost, func() bool { return lock.State() == kunci.Lost })
		}
		return lost
	}
}

func etcdHolder(endpoints []string, ttl time.Duration) holder {
	client, err := etcd.New(etcd.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	check(err)
	return func(_ int, resources []string) (lost []func() bool) {
		session, err := concurrency.NewSession(client, concurrency.WithTTL(int(ttl.Seconds())))
		check(err)
		for _, resource := range resources {
			check(concurrency.NewMutex(session, resource).Lock(context.Background()))
			lost = append(lost, func() bool {
				select {
				case <-session.Done():
					return true
				default:
					return false
				}
			})
		}
		return lost
	}
}

// holdInSessions takes locks as `shape` says: CLIENTS:SESSIONS_OF_EACH:LOCKS_OF_EACH:TTL_SECONDS. Then, and after each line
// of input, it prints how many of them are lost.
func holdInSessions(library string, endpoints []string, shape string) {
	var clients, sessions, locks, seconds int
	_, err := fmt.Sscanf(shape, "%d:%d:%d:%d", &clients, &sessions, &locks, &seconds)
	check(err)
	checks := make([][]func() bool, clients)
	var group sync.WaitGroup
	room := make(chan struct{}, clientsAtOnce)
	for client := range clients {
		room <- struct{}{}
		group.Go(func() {
			defer func() { <-room }()
			hold := holders[library](endpoints, time.Duration(seconds)*time.Second)
			for session := range sessions {
				resources := make([]string, locks)
				for lock := range resources {
					resources[lock] = fmt.Sprintf("bench/%d.%d.%d", client, session, lock)
				}
				checks[client] = append(checks[client], hold(session, resources)...)
			}
		})
	}
	group.Wait()
	for input := bufio.NewScanner(os.Stdin); ; {
		lost := 0
		for _, ofClient := range checks {
			for _, isLost := range ofClient {
				if isLost() {
					lost++
				}
			}
		}
		fmt.Println(lost)
		if !input.Scan() {
			return
		}
	}
}
