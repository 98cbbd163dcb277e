//go:build linux || windows

// This file reads the harness's commands and words the answers. integrations/holder links to it.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"log"
	"net/url"
	"strconv"
	"strings"
	"time"

	kunci "kunci.example/kunci-client"
)

func answer(word string, err error) string {
	if err == nil {
		return word
	}
	var failure *kunci.Error
	if !errors.As(err, &failure) {
		log.Fatalf("expected a *kunci.Error: %v", err)
	}
	return fmt.Sprintf("%s certainty=%s retry=%s code=%s %v",
		kindOf(failure), failure.Certainty, failure.Retry, cmp.Or(failure.Code, "none"), err)
}

func kindOf(failure *kunci.Error) string {
	if kunci.IsNotFree(failure) {
		return "refused"
	}
	if failure.Kind == kunci.ErrRefused {
		return failure.Code
	}
	return string(failure.Kind)
}

type command struct {
	verb   string
	fields map[string]string // still encoded, since a comma in a name differs from one in a list
}

func parse(line string) command {
	words := strings.Split(line, " ")
	c := command{words[0], map[string]string{}}
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		c.fields[name] = value
	}
	return c
}

func (c command) has(name string) bool {
	_, found := c.fields[name]
	return found
}

func (c command) text(name string) string { return must(url.PathUnescape(c.fields[name])) }
func (c command) number(name string) int  { return must(strconv.Atoi(c.fields[name])) }

func (c command) token(name string) uint64 { return must(strconv.ParseUint(c.fields[name], 10, 64)) }

// time returns zero for a field that is left out.
func (c command) time(name string) time.Duration {
	if c.fields[name] == "" {
		return 0
	}
	return time.Duration(c.number(name)) * time.Millisecond
}

func (c command) list(name string) (items []string) {
	if c.fields[name] == "" {
		return nil
	}
	for _, item := range strings.Split(c.fields[name], ",") {
		items = append(items, must(url.PathUnescape(item)))
	}
	return items
}

func (c command) options() (opts []kunci.Option) {
	for name := range c.fields {
		switch name {
		case "ttl":
			opts = append(opts, kunci.TTL(c.time(name)))
		case "wait":
			opts = append(opts, kunci.Wait(c.time(name)))
		case "mode":
			opts = append(opts, kunci.Shared())
		case "permits":
			count, total, _ := strings.Cut(c.text(name), "/")
			opts = append(opts, kunci.Permits(must(strconv.Atoi(count)), must(strconv.Atoi(total))))
		case "metadata":
			opts = append(opts, kunci.Metadata(c.text(name)))
		case "id":
			opts = append(opts, kunci.RequestID(c.text(name)))
		case "attempts":
			opts = append(opts, kunci.Attempts(c.number(name)))
		case "tz":
			opts = append(opts, kunci.TZ(c.text(name)))
		case "retry_after":
			opts = append(opts, kunci.RetryJobAfter(c.time(name)))
		case "again":
			opts = append(opts, kunci.Again())
		case "fail_if_busy":
			opts = append(opts, kunci.FailIfBusy())
		}
	}
	return opts
}

func (c command) clientOptions() (opts []kunci.ClientOption) {
	for name := range c.fields {
		switch name {
		case "sessions":
			opts = append(opts, kunci.Sessions(c.text(name) == "true"))
		case "discover":
			opts = append(opts, kunci.Discover(c.text(name) == "true"))
		case "retry_timeout":
			opts = append(opts, kunci.RetryTimeout(c.time(name)))
		}
	}
	return opts
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
