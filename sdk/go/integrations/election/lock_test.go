// Orders of calls that an elector makes only under rare faults.

package election

import (
	"errors"
	"testing"
	"time"

	"k8s.io/client-go/tools/leaderelection/resourcelock"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
	kuncik8s "kunci.example/kunci-kubernetes"
)

var (
	claim       = resourcelock.LeaderElectionRecord{HolderIdentity: identity, LeaseDurationSeconds: 50}
	resignation = resourcelock.LeaderElectionRecord{LeaseDurationSeconds: 1}
)

func check(t *testing.T, err error) {
	t.Helper()
	is(t, err, nil)
}

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func candidate(t *testing.T) (*kuncitest.Server, *kuncik8s.Lock) {
	server := kuncitest.Start(t)
	lock, err := kuncik8s.New(server.Client(), kuncik8s.Config{Resource: resource, Identity: identity, TTL: time.Hour})
	check(t, err)
	return server, lock
}

func TestAResignationAfterAFailedUpdateKeepsTheLeaseWhileTheWorkStops(t *testing.T) {
	server, lock := candidate(t)
	check(t, lock.Create(t.Context(), claim))
	server.RefuseAnswers(kuncitest.Next{Op: kuncitest.Status}, "forbidden")
	is(t, lock.Update(t.Context(), claim), kunci.ErrRefused)
	check(t, lock.Update(t.Context(), resignation))
	check(t, lock.Lease().Check())
}

func TestALockWinsOnlyOnce(t *testing.T) {
	server, lock := candidate(t)
	check(t, lock.Update(t.Context(), claim))
	check(t, lock.Update(t.Context(), resignation))
	is(t, lock.Update(t.Context(), claim), kunci.ErrLost)
	server.Hold(resource) // fails unless the resource is free
}

func TestAFormerLeaderSeesItsSuccessor(t *testing.T) {
	server, lock := candidate(t)
	check(t, lock.Update(t.Context(), claim))
	check(t, lock.Update(t.Context(), resignation))
	server.Hold(resource)
	// On a slow machine, Get may give up on the name.
	for began := time.Now(); time.Since(began) < time.Minute; {
		record, _, err := lock.Get(t.Context())
		if check(t, err); record.HolderIdentity == "other" {
			return
		}
	}
	t.Fatal("Get never named the holder")
}

func TestAGrantThatIsNotConfirmedLeavesTheCandidateInTheElection(t *testing.T) {
	server, lock := candidate(t)
	server.RefuseAnswers(kuncitest.Next{Op: kuncitest.Status}, "forbidden")
	is(t, lock.Update(t.Context(), claim), kunci.ErrRefused)
	check(t, lock.Update(t.Context(), claim))
}

func TestSettingsThatCannotWorkAreRefused(t *testing.T) {
	server, lock := candidate(t)
	for _, config := range []kuncik8s.Config{{Resource: "r"}, {Identity: "i"}, {Resource: "r", Identity: "i", TTL: 10}} {
		if _, err := kuncik8s.New(server.Client(), config); err == nil {
			t.Errorf("%+v was accepted", config)
		}
	}
	for _, record := range []resourcelock.LeaderElectionRecord{
		{HolderIdentity: identity}, {HolderIdentity: "other", LeaseDurationSeconds: 15},
	} {
		if lock.Update(t.Context(), record) == nil {
			t.Errorf("%+v was accepted", record)
		}
	}
}
