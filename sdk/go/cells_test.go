// A real federation of three cells with one node each.

package kunci_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

// cellOf has the cell numbers of some names. The namespace orders is spread.
var cellOf = map[string]uint64{"plain": 0, "eu/1": 1, "us/1": 2, "orders/42": 1, "orders/43": 2, "orders/": 0}

type federation struct {
	addresses [3]string // of the cells root, eu and us
	kill      [3]func()
}

func (f *federation) cells(t *testing.T, commands ...string) {
	t.Helper()
	for _, args := range commands {
		run(t, "", "cells "+args+" --endpoints "+f.addresses[0])
	}
}

func (f *federation) client(t *testing.T, home int, opts ...kunci.ClientOption) *kunci.Client {
	return connect(t, kunci.Config{Endpoints: f.addresses[home : home+1]}, opts...)
}

func acquireIn(t *testing.T, cell uint64, client *kunci.Client, resource string, opts ...kunci.Option) *kunci.Lock {
	t.Helper()
	ctx, cancel := context.WithTimeout(background, limit)
	defer cancel()
	lock, err := client.Acquire(ctx, resource, append([]kunci.Option{long}, opts...)...)
	equal(t, err, nil)
	t.Cleanup(func() { lock.Release() })
	equal(t, lock.Token()%64, cell)
	return lock
}

func TestInAFederation(t *testing.T) {
	t.Parallel()
	f := new(federation)
	for i := range f.addresses {
		f.addresses[i], f.kill[i] = startServer(t, t.TempDir(), "")
		status(t, f.client(t, i), "ready")
	}
	f.cells(t, "join eu "+f.addresses[1], "join us "+f.addresses[2], "assign eu eu", "assign us us",
		"move orders eu --slots 0-399", "move orders us --slots 400-499")
	t.Run("AnyAddressServesAnyName", f.anyAddress)
	t.Run("SeveralLocksAtOnceMustShareACell", f.several)
	t.Run("ALockIsTransferredAndAdoptedInItsCell", f.transfer)
	t.Run("ARequestThatAMoveRefusesIsRepeatedForItsWholeWait", f.drain)
	t.Run("AStaleRouteIsReplaced", f.staleRoute)
	t.Run("AWatchOverCellsBeginsAtTheCursorOfAListOrAnEvent", f.listThenWatch)
	t.Run("OtherCellsServeAndRenewWhenTheHomeCellIsDead", f.deadHome)
}

func (f *federation) anyAddress(t *testing.T) {
	for home := range f.addresses {
		for _, sessions := range []bool{false, true} {
			client, observer := f.client(t, home, kunci.Sessions(sessions)), f.client(t, home)
			for resource, cell := range cellOf {
				lock := acquireIn(t, cell, client, resource)
				equal(t, status(t, observer, resource).Token, lock.Token())
				equal(t, lock.Release(), nil)
			}
		}
	}
}

func (f *federation) several(t *testing.T) {
	client := f.client(t, 0)
	lock, err := client.AcquireAll(background, []string{"eu/1", "orders/42"}, long)
	equal(t, err, nil)
	equal(t, lock.Release(), nil)
	refusal := is(t, errOf(client.AcquireAll(background, []string{"eu/1", "us/1"})), kunci.ErrRefused)
	equal(t, refusal.Retry, kunci.RetryNever)
	says(t, refusal, "us/1")
}

func (f *federation) transfer(t *testing.T) {
	lease, err := acquireIn(t, 1, f.client(t, 0), "eu/1").Transfer(kunci.NextHolder{Owner: "next"})
	equal(t, err, nil)
	lock, err := f.client(t, 2).Adopt(background, lease)
	equal(t, err, nil)
	equal(t, lock.Release(), nil)
}

func (f *federation) drain(t *testing.T) {
	const retryTimeout = 300 * time.Millisecond
	// The move waits for a lease with a name that stays, and refuses further ones.
	names := []string{"eu/1", "orders/42"}
	holder, err := f.client(t, 0).AcquireAll(background, names, long)
	equal(t, err, nil)
	f.cells(t, "move eu us --no-wait")
	client := f.client(t, 0, kunci.RetryTimeout(retryTimeout))
	waiter := async(func() error {
		lock, err := client.AcquireAll(background, names, long)
		if err != nil {
			return err
		}
		return lock.Release()
	})

	began := time.Now()
	refusal := is(t, errOf(client.AcquireAll(background, names, kunci.Wait(3*retryTimeout))), kunci.ErrUnavailable)
	equal(t, refusal.Code, "not_ready")
	equal(t, time.Since(began) >= 3*retryTimeout, true)

	f.cells(t, "abort eu")
	awaitWaiters(t, client, "eu/1", 1)
	equal(t, holder.Release(), nil)
	equal(t, receive(t, waiter), nil)
}

func (f *federation) staleRoute(t *testing.T) {
	client := f.client(t, 1)
	status(t, client, "unused/1")
	f.cells(t, "move unused us")
	acquireIn(t, 2, client, "unused/1")
}

func (f *federation) listThenWatch(t *testing.T) {
	ctx, cancel := context.WithTimeout(background, limit)
	defer cancel()
	client := f.client(t, 0)
	locks := []*kunci.Lock{acquireIn(t, 1, client, "orders/42"), acquireIn(t, 2, client, "orders/43")}
	found, cursor, err := client.ListWithCursor(ctx, "orders/")
	equal(t, err, nil)
	equal(t, len(found), 2)
	for _, lock := range locks {
		equal(t, lock.Release(), nil)
		events, err := client.WatchAfterCursor(ctx, "orders/", cursor)
		equal(t, err, nil)
		cursor = next(t, events, "released", lock.Resource()).Cursor
	}
	events := watch(t, client, "orders/")
	acquireIn(t, 2, client, "orders/43")
	next(t, events, "granted", "orders/43")
	equal(t, is(t, errOf(client.WatchAfter(ctx, "orders/", 1)), kunci.ErrRefused).Code, "other_cluster")
	is(t, errOf(client.WatchAfterCursor(ctx, "orders/", "")), kunci.ErrInvalid)
}

func (f *federation) deadHome(t *testing.T) {
	const ttl = 5 * time.Second
	// Its home is the cell that answers first, so that one is killed.
	ofBoth, home := connect(t, kunci.Config{Endpoints: f.addresses[1:]}), 1
	if ofBoth.ClusterID() != f.client(t, 1).ClusterID() {
		home = 2
	}
	namespaces := []string{1: "eu/", 2: "us/"}
	alive := uint64(3 - home)
	clients := []*kunci.Client{f.client(t, home), f.client(t, home, kunci.Sessions(true))}
	var locks []*kunci.Lock
	for i, client := range clients {
		resource := fmt.Sprint(namespaces[alive], i)
		locks = append(locks, acquireIn(t, alive, client, resource, kunci.TTL(ttl), kunci.RenewEvery(ttl/10)))
	}
	f.kill[home]()
	time.Sleep(ttl)
	for _, client := range append(clients, ofBoth) {
		equal(t, acquireIn(t, 0, client, "plain").Release(), nil)
		equal(t, len(list(t, client, namespaces[alive])), len(locks))
		is(t, errOf(client.TryAcquire(background, namespaces[home])), kunci.ErrUnreachable)
	}
	for _, lock := range locks {
		equal(t, lock.Release(), nil)
	}
}
