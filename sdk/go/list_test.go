// Lists and metadata.

package kunci_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

func list(t *testing.T, client *kunci.Client, prefix string) []kunci.ResourceStatus {
	t.Helper()
	found, _, err := client.List(background, prefix)
	equal(t, err, nil)
	return found
}

func TestAListHasAllPagesAndTakesItsPrefixAsText(t *testing.T) {
	_, client := fixture(t)
	const prefix = "é +&%#?/"
	acquire(t, client, "é other")
	var names []string
	for i := range 1008 {
		if names = append(names, fmt.Sprintf("%s%04d", prefix, i)); i%16 == 15 {
			equal(t, errOf(client.AcquireAll(background, names[i-15:], long)), nil)
		}
	}
	found := list(t, client, prefix)
	equal(t, len(found), len(names))
	for i, name := range names {
		equal(t, found[i].Resource, name)
	}
	equal(t, len(list(t, client, "none")), 0)
}

func TestAListShowsWhatAStatusShows(t *testing.T) {
	server, client := fixture(t)
	acquire(t, client, "exclusive")
	acquire(t, client, "permits", kunci.Permits(2, 9))
	acquire(t, client, "permits", kunci.Permits(3, 9))
	equal(t, acquire(t, client, "released").ReleaseAndStayClosed(time.Hour), nil)
	run(t, "", "close exclusive --reason test --endpoints "+server.Endpoint)
	rounded := func(s kunci.Status) kunci.Status {
		s.Remaining, s.LockDelay = s.Remaining.Round(time.Hour), s.LockDelay.Round(time.Hour)
		return s
	}
	found := list(t, client, "")
	equal(t, len(found), 3)
	for _, listed := range found {
		equal(t, rounded(listed.Status), rounded(status(t, client, listed.Resource)))
	}
}

func TestMetadataComesBackUnchanged(t *testing.T) {
	_, client := fixture(t)
	for _, text := range []string{"", " a=b #1\r\n\x00???>>>", strings.Repeat("é", 512)} {
		lock, err := client.Election("r", kunci.Metadata(text), long).Campaign(background)
		equal(t, err, nil)
		found, err := client.Inspect(background, "r")
		equal(t, err, nil)
		equal(t, found.Metadata, text)
		equal(t, list(t, client, "r")[0].Metadata, text)
		equal(t, lock.Release(), nil)
	}
}

func TestAListReadsTheTokenFileAgainWhenOnlyItsRequestIsRefused(t *testing.T) {
	t.Parallel()
	node := startNode(t, script{"GET": "HTTP/1.1 401 No\r\n\r\n" + `{"code":"unauthenticated"}`})
	file := t.TempDir() + "/token"
	equal(t, os.WriteFile(file, []byte("old"), 0o600), nil)
	client := node.client(kunci.Config{AccessTokenFile: file})
	equal(t, os.WriteFile(file, []byte("new"), 0o600), nil)
	_, _, err := client.List(background, "")
	equal(t, is(t, err, kunci.ErrRefused).Code, "unauthenticated")
	node.await("Authorization:", 2)
	says(t, node.got("Authorization:"), "Bearer new")
}
