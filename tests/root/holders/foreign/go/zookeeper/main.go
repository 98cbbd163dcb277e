// This program holds a lock with go-zookeeper. As most programs do, it works on until its session has expired.
package main

import (
	"log"
	"slices"
	"sync/atomic"

	"github.com/go-zookeeper/zk"

	"kunci.example/holders/holding"
)

var passing = []error{zk.ErrConnectionClosed, zk.ErrNoServer, zk.ErrSessionExpired}

func main() {
	var isHeld atomic.Bool
	onEvent := func(event zk.Event) {
		if event.State == zk.StateExpired && isHeld.Load() {
			holding.Lose(event.State)
		}
	}
	connection, _, err := zk.Connect(holding.Endpoints, holding.TTL, zk.WithEventCallback(onEvent), zk.WithLogInfo(false))
	if err == nil && holding.Password() != "" {
		err = connection.AddAuth("digest", []byte("worker:"+holding.Password()))
	}
	if err != nil {
		log.Fatal(err)
	}
	lock := zk.NewLock(connection, "/"+holding.Key, zk.WorldACL(zk.PermAll))
	acquire := func() error {
		err := lock.Lock()
		isHeld.Store(err == nil)
		return err
	}
	holding.Hold(acquire, lock.Unlock, func(err error) bool { return slices.Contains(passing, err) })
}
