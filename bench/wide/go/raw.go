// This file speaks the native protocol and that of Redis without a library. Each caller has its own connection.

package main

import (
	"bufio"
	"crypto/rand"
	"crypto/sha1"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net"
	"strconv"
	"strings"
)

const (
	poolSize = 16
	// The usual release of a lock that was taken with SET NX.
	releaseScript = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0`
	// A read lock as lock libraries keep it: a hash with a field for each reader.
	enterScript = `redis.call('hincrby', KEYS[1], ARGV[1], 1) return redis.call('pexpire', KEYS[1], 3600000)`
	leaveScript = `return redis.call('hdel', KEYS[1], ARGV[1])`
)

type connection struct {
	net.Conn
	lines *bufio.Reader
}

func dial() connection {
	var socket net.Conn
	if secured != nil {
		socket = must(tls.Dial("tcp", endpoints[0], secured))
	} else {
		socket = must(net.Dial("tcp", endpoints[0]))
	}
	return connection{socket, bufio.NewReader(socket)}
}

// expect reads a line, which must begin with this text.
func (c connection) expect(beginning string) string {
	line := must(c.lines.ReadString('\n'))
	if !strings.HasPrefix(line, beginning) {
		log.Fatalf("found the response %q, expected one that begins with %q", line, beginning)
	}
	return line
}

// ask sends a native request, whose result must be the letter of its operation.
func (c connection) ask(format string, values ...any) string {
	must(fmt.Fprintf(c, format+"\n", values...))
	return c.expect(format[:2])
}

func dialNative() connection {
	c := dial()
	if secured != nil {
		must(fmt.Fprintf(c, "H 1 token=%s\n", token))
		c.expect("W ")
	}
	return c
}

func field(line, name string) string {
	_, rest, _ := strings.Cut(line, " "+name+"=")
	value, _, _ := strings.Cut(rest, " ")
	return value
}

func newSecret() string {
	secret := make([]byte, 16)
	must(rand.Read(secret))
	return base64.RawURLEncoding.EncodeToString(secret)
}

func poolOf(name string) (members []string) {
	for member := range poolSize {
		members = append(members, fmt.Sprint(name, "-", member))
	}
	return members
}

func onNative(kind, name string) func() {
	c, pool := dialNative(), poolOf(name)
	cycle := func(name, mode, outcome string) {
		grant := c.ask("A %s 30 60 req=%s owner=bench%s", name, unique(), mode)
		if member := field(grant, "resources"); member != "" {
			name = member
		}
		c.ask("R %s %s%s", name, field(grant, "lease"), outcome)
	}
	anyMember := " any=1 also=" + strings.Join(pool[1:], ",")
	return map[string]func(){
		"lock":      func() { cycle(name, "", "") },
		"shared":    func() { cycle(name, " mode=shared", "") },
		"semaphore": func() { cycle(name, " permits=1/1000", "") },
		"pool":      func() { cycle(pool[0], anyMember, "") },
		"job":       func() { cycle(name+unique(), " every=86400", " done=true") },
		"status":    func() { c.ask("Q listed/0") },
		"session": func() {
			secret := newSecret()
			session := field(c.ask("B %s 30", secret), "session")
			c.ask("A %s - 60 req=%s session=%s secret=%s", name, unique(), session, secret)
			c.ask("F %s %s", session, secret)
		},
	}[kind]
}

// command sends a Redis command, whose response must begin with the first text.
func (c connection) command(response string, words ...string) {
	request := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
	}
	must(c.Write(request))
	c.expect(response)
}

// script loads a script, and returns a call of it that must respond with 1.
func (c connection) script(text string) func(key, argument string) {
	c.command("$40", "SCRIPT", "LOAD", text)
	must(io.CopyN(io.Discard, c.lines, 42))
	digest := fmt.Sprintf("%x", sha1.Sum([]byte(text)))
	return func(key, argument string) { c.command(":1\r", "EVALSHA", digest, "1", key, argument) }
}

// onRedis has the kinds `lock`, and a number of other readers for a read lock.
func onRedis(kind, name string) func() {
	c := dial()
	if secured != nil {
		c.command("+OK", "AUTH", token)
	}
	if kind == "lock" {
		release := c.script(releaseScript)
		return func() {
			value := unique()
			c.command("+OK", "SET", name, value, "NX", "PX", "30000")
			release(name, value)
		}
	}
	enter, leave, reader := c.script(enterScript), c.script(leaveScript), unique()
	// All callers add the same readers.
	for other := range must(strconv.Atoi(kind)) {
		enter(name, fmt.Sprintf("%026d", other))
	}
	return func() {
		enter(name, reader)
		leave(name, reader)
	}
}
