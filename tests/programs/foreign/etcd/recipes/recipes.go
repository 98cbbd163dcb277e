// The tests of Barrier, DoubleBarrier, RWMutex and Mutex.

package main

import (
	"errors"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
)

var tests = []struct {
	name string
	body func()
}{
	{"a barrier holds its waiters until it is released", barrierHoldsItsWaiters},
	{"a barrier is held by one at a time", barrierIsHeldOnce},
	{"a double barrier is entered and left together", doubleBarrierIsPassedTogether},
	{"a double barrier is left when a member's session ends", doubleBarrierOutlivesAMember},
	{"readers share a lock, and a writer waits for all of them", readersShare},
	{"writers never overlap", writersNeverOverlap},
	{"a read lock is held for three TTLs while a writer waits", readLockIsKept},
	{"a mutex is held for three TTLs while a rival keeps trying", mutexIsKept},
	{"only a mutex's owner puts a key without a lease", ownerPutsWithoutALease},
}

func countKeys(client *clientv3.Client, prefix string) int64 {
	return get(client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())).Count
}

func awaitKeys(client *clientv3.Client, prefix string, count int64) {
	for end := time.Now().Add(10 * time.Second); countKeys(client, prefix) != count; time.Sleep(20 * time.Millisecond) {
		expect(time.Now().Before(end), "another number of keys under "+prefix)
	}
}

func barrierHoldsItsWaiters() {
	name := fresh("barrier")
	barrier := recipe.NewBarrier(connect(), name)
	must(barrier.Hold())
	first, second := start(recipe.NewBarrier(connect(), name).Wait), start(recipe.NewBarrier(connect(), name).Wait)
	first.waits(quiet, "the first")
	second.waits(quiet, "the second")
	must(barrier.Release())
	first.ends("the first")
	second.ends("the second")
	start(recipe.NewBarrier(connect(), name).Wait).ends("who comes after the release")
}

func barrierIsHeldOnce() {
	name := fresh("barrier-once")
	holder, rival := recipe.NewBarrier(connect(), name), recipe.NewBarrier(connect(), name)
	must(holder.Hold())
	expect(errors.Is(rival.Hold(), recipe.ErrKeyExists), "the rival wasn't refused")
	must(holder.Release())
	must(rival.Hold())
	must(rival.Release())
}

// passTogether lets all members enter or leave, and checks that the others wait for the last.
func passTogether(members []*recipe.DoubleBarrier, pass func(*recipe.DoubleBarrier) error) {
	var calls []call
	for _, member := range members {
		for _, earlier := range calls {
			earlier.waits(quiet/2, "an early member")
		}
		calls = append(calls, start(func() error { return pass(member) }))
	}
	for _, each := range calls {
		each.ends("a member")
	}
}

func doubleBarrierIsPassedTogether() {
	name, client := fresh("double"), connect()
	defer client.Delete(ctx, name+"/ready")
	member := func() *recipe.DoubleBarrier { return recipe.NewDoubleBarrier(session(30), name, 3) }
	members := []*recipe.DoubleBarrier{member(), member(), member()}
	passTogether(members, (*recipe.DoubleBarrier).Enter)
	expect(errors.Is(member().Enter(), recipe.ErrTooManyClients), "a fourth wasn't refused")
	passTogether(members, (*recipe.DoubleBarrier).Leave)
	expect(countKeys(client, name+"/waiters") == 0, "a member left its key behind")
}

func doubleBarrierOutlivesAMember() {
	name, doomed := fresh("double-ends"), session(30)
	defer doomed.Client().Delete(ctx, name+"/ready")
	survivor := recipe.NewDoubleBarrier(session(30), name, 2)
	passTogether([]*recipe.DoubleBarrier{survivor, recipe.NewDoubleBarrier(doomed, name, 2)}, (*recipe.DoubleBarrier).Enter)
	leaving := start(survivor.Leave)
	leaving.waits(quiet, "the survivor")
	must(doomed.Close())
	leaving.ends("the survivor")
}

func readersShare() {
	name := fresh("readers")
	lock := func() *recipe.RWMutex { return recipe.NewRWMutex(session(30), name) }
	first, second, writer, late := lock(), lock(), lock(), lock()
	must(first.RLock())
	start(second.RLock).ends("the second reader")
	writing := start(writer.Lock)
	awaitKeys(connect(), name+"/", 3)
	reading := start(late.RLock)
	must(first.RUnlock())
	writing.waits(quiet, "the writer")
	must(second.RUnlock())
	writing.ends("the writer")
	reading.waits(quiet, "the reader behind the writer")
	must(writer.Unlock())
	reading.ends("the reader behind the writer")
	must(late.RUnlock())
}

func writersNeverOverlap() {
	name := fresh("writers")
	var inside atomic.Int32
	var writers []call
	for range 5 {
		lock := recipe.NewRWMutex(session(30), name)
		writers = append(writers, start(func() error {
			for range 3 {
				must(lock.Lock())
				expect(inside.Add(1) == 1, "two were inside at once")
				time.Sleep(10 * time.Millisecond)
				inside.Add(-1)
				must(lock.Unlock())
			}
			return nil
		}))
	}
	for _, writer := range writers {
		writer.ends("a writer")
	}
}

func readLockIsKept() {
	name := fresh("read-kept")
	reader, writer := recipe.NewRWMutex(session(3), name), recipe.NewRWMutex(session(3), name)
	must(reader.RLock())
	writing := start(writer.Lock)
	writing.waits(9*time.Second, "the writer")
	must(reader.RUnlock())
	writing.ends("the writer")
	must(writer.Unlock())
}

func mutexIsKept() {
	name := fresh("kept")
	holder, rival := concurrency.NewMutex(session(3), name), concurrency.NewMutex(session(30), name)
	must(holder.Lock(ctx))
	for end := time.Now().Add(9 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		expect(errors.Is(rival.TryLock(ctx), concurrency.ErrLocked), "the rival wasn't refused")
	}
	must(holder.Unlock(ctx))
	must(rival.TryLock(ctx))
	must(rival.Unlock(ctx))
}

func ownerPutsWithoutALease() {
	name, guarded, client := fresh("owner"), fresh("guarded"), connect()
	defer client.Delete(ctx, guarded)
	put := func(mutex *concurrency.Mutex, value string) bool {
		return get(client.Txn(ctx).If(mutex.IsOwner()).Then(clientv3.OpPut(guarded, value)).Commit()).Succeeded
	}
	holds := func(value string) bool {
		found := get(client.Get(ctx, guarded)).Kvs
		return len(found) == 1 && string(found[0].Value) == value && found[0].Lease == 0
	}
	doomed := session(3)
	first, second := concurrency.NewMutex(doomed, name), concurrency.NewMutex(session(30), name)
	must(first.Lock(ctx))
	expect(put(first, "first"), "the owner couldn't write")
	doomed.Orphan()
	must(second.Lock(ctx))
	expect(!put(first, "late"), "who lost the lock could write")
	expect(holds("first"), "the value didn't outlive its writer's session")
	expect(put(second, "second") && holds("second"), "the next owner couldn't write")
	must(second.Unlock(ctx))
}
