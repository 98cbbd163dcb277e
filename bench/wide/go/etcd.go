// This file uses etcd's client, with etcd or with kunci.

package main

import (
	"log"
	"sync"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

var etcdClient = sync.OnceValue(func() *etcd.Client {
	config := etcd.Config{Endpoints: endpoints}
	if secured != nil {
		config.TLS, config.Username, config.Password = secured, "bench", token
	}
	return must(etcd.New(config))
})

func newSession() *concurrency.Session {
	return must(concurrency.NewSession(etcdClient(), concurrency.WithTTL(int(ttl.Seconds()))))
}

func onEtcd(kind, name string) func() {
	client := etcdClient()
	read := func(key string, count int, options ...etcd.OpOption) func() {
		return func() {
			if found := len(must(client.Get(ctx, key, options...)).Kvs); found != count {
				log.Fatalf("found %d keys at %s, expected %d", found, key, count)
			}
		}
	}
	switch kind {
	case "status":
		return read("keys/0", 1)
	case "list":
		return read("keys/", listedCount, etcd.WithPrefix())
	case "session":
		return func() {
			session := newSession()
			check(concurrency.NewMutex(session, name).Lock(ctx))
			check(session.Close())
		}
	}
	// A mutex tells its callers apart by their sessions.
	mutex := concurrency.NewMutex(newSession(), name)
	cycle := func() {
		check(mutex.Lock(ctx))
		check(mutex.Unlock(ctx))
	}
	if kind != "watch" {
		return cycle
	}
	deletions := client.Watch(ctx, name+"/", etcd.WithPrefix(), etcd.WithFilterPut(), etcd.WithCreatedNotify())
	<-deletions
	return func() {
		cycle()
		if deletion := <-deletions; len(deletion.Events) == 0 {
			log.Fatalf("the watch has ended: %v", deletion.Err())
		}
	}
}
