// Watches: where they begin, how they resume, and how they end.

package kunci_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

func watch(t *testing.T, client *kunci.Client, prefix string) *kunci.Watch {
	t.Helper()
	ctx, cancel := context.WithTimeout(background, 2*limit)
	t.Cleanup(cancel)
	events, err := client.Watch(ctx, prefix)
	equal(t, err, nil)
	return events
}

func next(t *testing.T, events *kunci.Watch, kind, resource string) kunci.Event {
	t.Helper()
	event, err := events.Next()
	equal(t, err, nil)
	equal(t, event.Kind+" "+event.Resource, kind+" "+resource)
	return event
}

func TestAWatchBeginsAfterTheRevisionOfAList(t *testing.T) {
	_, client := fixture(t)
	acquire(t, client, "a/before")
	_, revision, err := client.List(background, "a/")
	equal(t, err, nil)
	acquire(t, client, "other")
	lock := acquire(t, client, "a/after")
	events, err := client.WatchAfter(background, "a/", revision)
	equal(t, err, nil)
	event := next(t, events, "granted", "a/after")
	equal(t, fmt.Sprint(event.Owner, event.Token, event.TTL), fmt.Sprint(lock.Owner(), lock.Token(), time.Hour))
}

func TestAWatchOutlivesAKilledLeaderWithoutAGapOrARepeat(t *testing.T) {
	t.Parallel()
	leader, kill := serve(t, t.TempDir(), "--priority 1")
	second, _ := serve(t, t.TempDir(), "")
	third, _ := serve(t, t.TempDir(), "")
	run(t, "", "cluster form --open --endpoints "+strings.Join([]string{leader, second, third}, ","))
	client := connect(t, kunci.Config{Endpoints: []string{leader}})
	busy, idle := watch(t, client, "a/"), watch(t, client, "a/2")
	defer acquire(t, client, "a/1").Release()
	next(t, busy, "granted", "a/1")
	kill()
	equal(t, acquire(t, connect(t, kunci.Config{Endpoints: []string{second, third}}), "a/2").Release(), nil)
	for _, events := range []*kunci.Watch{busy, idle} {
		next(t, events, "granted", "a/2")
		next(t, events, "released", "a/2")
	}
	equal(t, len(list(t, client, "a/")), 1)
}

func TestAWatchEndsWithItsContextItsCloseOrItsClient(t *testing.T) {
	_, client := fixture(t)
	ends := func(events *kunci.Watch, end func(), want error) {
		result := async(func() error { return errOf(events.Next()) })
		end()
		is(t, receive(t, result), want)
		is(t, errOf(events.Next()), want)
	}
	ctx, cancel := context.WithCancel(background)
	events, err := client.Watch(ctx, "")
	equal(t, err, nil)
	ends(events, cancel, context.Canceled)
	events = watch(t, client, "")
	ends(events, events.Close, kunci.ErrCancelled)
	ends(watch(t, client, ""), func() { client.Close() }, kunci.ErrClosed)
}

const streamHead = "HTTP/1.1 200 OK\r\n\r\nid: 4\n\n"

func TestAStreamThatFallsSilentInAnEventResumesBeforeIt(t *testing.T) {
	t.Parallel()
	const unfinished = "id: 9\ndata: {\"kind\":\"of_a_later_version\",\"resource\":\"r\"}\n"
	node, client := scripted(t, script{"GET": streamHead + "id: 8\n\n" + unfinished})
	client.SetSilenceMax(300 * time.Millisecond)
	events := watch(t, client, "")
	node.follow(script{"GET": streamHead + unfinished + "\n"})
	next(t, events, "of_a_later_version", "r")
	says(t, node.got("GET"), "/events?after=8 ")
	says(t, node.got("Kunci-Cluster:"), "c1")
}

func TestAStreamThatCannotGoOnEndsTheWatch(t *testing.T) {
	t.Parallel()
	for words, end := range map[string]string{
		"compacted: too old": "event: compacted\ndata: {\"detail\":\"too old\"}\n\n",
		"forbidden":          "event: forbidden\ndata: {}\n\n",
		"can't be read":      "data: [\n\n",
		"too long":           strings.Repeat("x", 1<<17),
	} {
		_, client := scripted(t, script{"GET": streamHead + end})
		says(t, is(t, errOf(watch(t, client, "").Next()), kunci.ErrRefused), words)
	}
}

func TestAReadFailsWhenNoNodeServesIt(t *testing.T) {
	t.Parallel()
	for answer, want := range map[string]kunci.Kind{
		"HTTP/1.1 307 Moved\r\nLocation: /moved\r\n\r\n{}":              kunci.ErrUnreachable,
		"HTTP/1.1 200 OK\r\n\r\n" + `{"locks":[],"next":"same"}`:        kunci.ErrUnreachable,
		"HTTP/1.1 503 No\r\n\r\n" + `{"status":503,"code":"no_leader"}`: kunci.ErrUnavailable,
	} {
		node := startNode(t, script{"GET": answer})
		_, _, err := node.client(kunci.Config{}, kunci.RetryTimeout(time.Millisecond)).List(background, "")
		is(t, err, want)
		equal(t, strings.Contains(fmt.Sprint(node.got("GET")), "moved"), false)
	}
}
