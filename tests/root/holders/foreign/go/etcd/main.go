// This program holds a lock with the package concurrency of etcd's client.
package main

import (
	"context"
	"errors"
	"log"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"kunci.example/holders/holding"
)

func main() {
	client, err := clientv3.New(clientv3.Config{Endpoints: holding.Endpoints, Username: "worker", Password: holding.Password()})
	if err != nil {
		log.Fatal(err)
	}
	var session *concurrency.Session
	var mutex *concurrency.Mutex
	acquire := func() error {
		// The library replaces a TTL of 0 by its default.
		session, err = concurrency.NewSession(client, concurrency.WithTTL(int(holding.TTL.Seconds())))
		if err != nil {
			return err
		}
		mutex = concurrency.NewMutex(session, holding.Key)
		if err := mutex.Lock(context.Background()); err != nil {
			session.Close()
			return err
		}
		go func() {
			<-session.Done()
			holding.Lose("expired")
		}()
		return nil
	}
	release := func() error {
		defer session.Close()
		return mutex.Unlock(context.Background())
	}
	holding.Hold(acquire, release, isPassing)
}

func isPassing(err error) bool {
	var ofServer interface{ Code() codes.Code }
	return errors.Is(err, concurrency.ErrSessionExpired) || status.Code(err) == codes.Unavailable ||
		errors.As(err, &ofServer) && ofServer.Code() == codes.Unavailable
}
