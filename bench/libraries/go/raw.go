// This file speaks kunci's native protocol without a library. Its rate is the mark for the libraries.

package main

import (
	"bufio"
	"bytes"
	"log"
	"math/rand/v2"
	"net"
	"strconv"
	"time"
)

// onRaw sends the lines that a library sends, from one goroutine. It has no timeouts, retries or renewals.
func onRaw(endpoints []string) load {
	socket, lines, leader := hello(endpoints[0])
	if leader != endpoints[0] {
		socket.Close()
		socket, lines, _ = hello(leader)
	}
	return func(resources []string, end time.Time) (cycles int64) {
		// A request's tag is the index of its caller.
		var requests []byte
		for caller, resource := range resources {
			requests = appendAcquire(requests, resource, caller)
		}
		for running, goOn := len(resources), true; running > 0; {
			if lines.Buffered() == 0 {
				_, err := socket.Write(requests)
				check(err)
				requests, goOn = requests[:0], time.Now().Before(end)
			}
			line, err := lines.ReadSlice('\n')
			check(err)
			caller, err := strconv.Atoi(string(line[bytes.LastIndexByte(line, '#')+1 : len(line)-1]))
			check(err)
			switch line[0] {
			case 'A':
				requests = append(append(append(requests, "R "...), resources[caller]...), ' ')
				requests = appendTag(append(requests, field(line, " lease=")...), caller)
			case 'R':
				if cycles++; goOn {
					requests = appendAcquire(requests, resources[caller], caller)
				} else {
					running--
				}
			default:
				log.Fatalf("expected a grant or a release, found %s", line)
			}
		}
		return cycles
	}
}

// hello connects to a node, and asks it for the leader's address.
func hello(endpoint string) (_ net.Conn, _ *bufio.Reader, leader string) {
	socket, err := net.Dial("tcp", endpoint)
	check(err)
	_, err = socket.Write([]byte("H 2\n"))
	check(err)
	lines := bufio.NewReaderSize(socket, 1<<20)
	welcome, err := lines.ReadSlice('\n')
	check(err)
	return socket, lines, string(field(welcome, " leader="))
}

func appendAcquire(b []byte, resource string, tag int) []byte {
	b = append(append(append(b, "A "...), resource...), ' ')
	b = append(strconv.AppendInt(b, ttlSeconds, 10), " 0 req="...)
	b = strconv.AppendUint(strconv.AppendUint(b, rand.Uint64(), 32), rand.Uint64(), 32)
	return appendTag(append(b, " owner=bench-raw"...), tag)
}

func appendTag(b []byte, tag int) []byte {
	return append(strconv.AppendInt(append(b, " #"...), int64(tag), 10), '\n')
}

func field(line []byte, prefix string) []byte {
	_, rest, _ := bytes.Cut(line, []byte(prefix))
	value, _, _ := bytes.Cut(rest, []byte(" "))
	return value
}
