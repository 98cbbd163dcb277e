// Tests the cases of a transfer that the conformance scenario doesn't cover.

package kunci_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

const transferred = "A X KEY token=9 lease=" + leaseID + " ttl_ms=5 mode=shared epoch=7 TAG\n"

var green = kunci.NextHolder{Owner: "green"}

func TestALockIsLostBeforeItsTransferIsAnswered(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, script{"X": "E X KEY code=outcome_unknown TAG\n"})
	lock := acquire(t, client, "r")
	client.Close() // the transfer must keep it running without a lock
	result := async(func() error { return errOf(lock.Transfer(green)) })
	node.await("X", 1)
	for _, err := range []error{context.Cause(lock.Context()), lock.Release(), errOf(lock.Transfer(green))} {
		equal(t, is(t, err, kunci.ErrLost).Reason, kunci.ReasonTransferred)
	}
	node.follow(script{"X": transferred})
	equal(t, receive(t, result), nil)
	equal(t, len(node.got("R")), 0)
}

func TestABodyThatTransfersItsLockHasItsOwnResult(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, script{"X": transferred})
	var lease kunci.Transferred
	equal(t, client.Do(background, "r", func(_ context.Context, lock *kunci.Lock) (err error) {
		defer lock.Release()
		lease, err = lock.Transfer(kunci.NextHolder{Owner: "green", TTL: time.Minute, Caller: "jobs"})
		return err
	}, long), nil)
	says(t, node.got("X"), " 60 owner=green caller=jobs req=")
	says(t, lease, "{[r] [secret] 9 7 1m0s}")
}

func TestANextHolderThatCannotWorkLeavesTheLockHeld(t *testing.T) {
	t.Parallel()
	_, client := scripted(t, usual)
	lock := acquire(t, client, "r")
	for _, to := range []kunci.NextHolder{{}, {Owner: "green", TTL: 30}, {Owner: "green", Caller: "a\n"}} {
		is(t, errOf(lock.Transfer(to)), kunci.ErrInvalid)
	}
	equal(t, lock.Check(), nil)
}

func TestSeveralResourcesTravelAsJSONAndOutlastARefusedAdoption(t *testing.T) {
	server, client := fixture(t)
	lock, err := client.AcquireAll(background, []string{"b", "a"}, long)
	equal(t, err, nil)
	server.RefuseAnswers(kuncitest.Next{Op: kuncitest.Transfer}, "no_leader")
	sent, err := lock.Transfer(green)
	equal(t, err, nil)
	message, err := json.Marshal(sent)
	equal(t, err, nil)
	var lease kunci.Transferred
	equal(t, json.Unmarshal(message, &lease), nil)

	tooLong := lease
	tooLong.TTL = 1000 * time.Hour
	equal(t, is(t, errOf(client.Adopt(background, tooLong)), kunci.ErrInvalid).Code, "out_of_policy")
	adopted, err := client.Adopt(background, lease)
	equal(t, err, nil)
	says(t, adopted.Resources(), "[a b]")
	equal(t, status(t, client, "b").Token, adopted.Token())
	equal(t, adopted.Release(), nil)
	equal(t, status(t, client, "b").Held, false)
}

func TestATransferWhoseAnswerDoesNotMatchReleasesNothing(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, script{"X": "R X KEY TAG\n"})
	lock := acquire(t, client, "r")
	equal(t, errOf(lock.Transfer(green)).(*kunci.Error).Certainty, kunci.Unknown)
	is(t, lock.Release(), kunci.ErrLost)
	client.Close() // waits for a release in the background
	equal(t, len(node.got("R")), 0)
}
