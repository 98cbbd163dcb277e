// Moves a busy namespace between three cells, and reports what clients of the Go library see. ../README.md has the method.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"time"
)

var (
	heldCount   = flag.Uint("held", 20_000, "locks that stay held")
	rate        = flag.Uint("rate", 2_000, "acquires a second, each followed by its release")
	ttl         = flag.Duration("ttl", 30*time.Second, "the TTL of all locks, which are renewed after a third of it")
	hasSessions = flag.Bool("sessions", false, "take all locks in sessions")
	warmUp      = flag.Duration("warm-up", 2*time.Minute, "the time under load before the first move; the default is the retry window")
	rest        = flag.Duration("rest", 4*time.Second, "the time after each command, which counts for its figures")
	rounds      = flag.Uint("rounds", 1, "how often all moves are made")
	basePort    = flag.Uint("base-port", 17_400, "the first of 90 ports for the nodes")
)

var moves = []struct{ label, command string }{
	{"move", "cells move bench cell-1"},
	{"move back", "cells move bench root"},
	{"spread", "cells spread bench"},
	{"move back from all", "cells move bench root"},
}

func main() {
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintf(os.Stderr, "found the arguments %q, expected options and then the path of kunci\n", flag.Args())
		flag.PrintDefaults()
		os.Exit(2)
	}
	// The nodes need the same processors.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	if err := run(flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, "FAILED:", err)
		os.Exit(1)
	}
}

// run measures on new cells, and removes them afterwards, also after a signal.
func run(program string) error {
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	data, err := os.MkdirTemp("", "kunci-moves-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(data)
	cells := exec.Command(program, "dev-cluster", "--cells", "3", "--data", data, "--base-port", fmt.Sprint(*basePort))
	cells.Stderr, cells.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	output, err := cells.StdoutPipe()
	if err = errors.Join(err, cells.Start()); err != nil {
		return err
	}
	defer cells.Wait()
	defer cells.Process.Signal(syscall.SIGTERM)
	for lines := bufio.NewScanner(output); !strings.Contains(lines.Text(), "Ctrl-C here"); {
		if !lines.Scan() {
			return errors.New("the cells didn't start")
		}
	}
	measured := make(chan error, 1)
	go func() { measured <- measure(program, fmt.Sprint("127.0.0.1:", *basePort)) }()
	select {
	case err = <-measured:
		return err
	case <-interrupted.Done():
		return errors.New("interrupted")
	}
}

func measure(program, root string) error {
	warmAt := time.Now().Add(*warmUp)
	load, err := startLoad(root)
	if err != nil {
		return err
	}
	fmt.Println("| step | command, ms | slowest acquire, ms | slowest renewal, ms | acquires a second | lost leases |")
	fmt.Println("| --- | ---: | ---: | ---: | ---: | ---: |")
	load.takeFigures()
	time.Sleep(max(time.Until(warmAt), *rest))
	fmt.Printf("| no move | | %s |\n", load.takeFigures())
	for range *rounds {
		for _, move := range moves {
			began := time.Now()
			arguments := append(strings.Fields(move.command), "--endpoints", root)
			if output, err := exec.Command(program, arguments...).CombinedOutput(); err != nil {
				return fmt.Errorf("kunci %s: %w\n%s", move.command, err, output)
			}
			took := time.Since(began)
			time.Sleep(*rest)
			fmt.Printf("| %s | %d | %s |\n", move.label, took.Milliseconds(), load.takeFigures())
		}
	}
	load.finish()
	fmt.Printf("\nlost leases: %d; failed acquires and releases: %d\n", load.lost.Load(), load.failed.Load())
	if load.lost.Load()+load.failed.Load() > 0 {
		return errors.New("expected none")
	}
	return nil
}
