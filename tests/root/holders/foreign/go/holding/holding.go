// Package holding has the fields, work and reports of a holder.
package holding

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

var (
	Key       = os.Getenv("key")
	Endpoints = strings.Split(os.Getenv("endpoints"), ",")
	// TTL is zero for the library's default.
	TTL, _ = time.ParseDuration(os.Getenv("ttl") + "ms")

	isLost atomic.Bool
)

// Password is empty if the server needs none.
func Password() string {
	text, _ := os.ReadFile(os.Getenv("token_file"))
	return strings.TrimSpace(string(text))
}

// Lose cancels the work.
func Lose(reason any) {
	report("told", reason)
	isLost.Store(true)
}

// Hold acquires until that succeeds, or fails with an error that isn't passing. Then it works and releases.
func Hold(acquire, release func() error, isPassing func(error) bool) {
	report("asking", "")
	err := acquire()
	for err != nil && isPassing(err) {
		time.Sleep(250 * time.Millisecond)
		err = acquire()
	}
	if err == nil {
		err = errors.Join(work(), release())
	}
	if err == nil {
		report("ended", "ok")
	} else {
		report("ended", "error "+err.Error())
	}
	io.Copy(io.Discard, os.Stdin)
}

func work() error {
	report("started", "")
	if command := os.Getenv("child"); command != "" {
		child := exec.Command("sh", "-c", command)
		child.Stdout = os.Stdout
		if err := child.Start(); err != nil {
			return err
		}
		defer child.Wait()
		defer child.Process.Kill()
	}
	for !isLost.Load() || os.Getenv("stubborn") != "" {
		report("working", "")
		time.Sleep(50 * time.Millisecond)
		if _, err := os.Stat(os.Getenv("finish")); err == nil {
			report("stopped", "finished")
			return nil
		}
	}
	report("stopped", "cancelled")
	return errors.New("lost")
}

func report(word string, detail any) {
	var now unix.Timespec
	unix.ClockGettime(unix.CLOCK_MONOTONIC, &now)
	fmt.Println(word, now.Nano(), detail)
}
