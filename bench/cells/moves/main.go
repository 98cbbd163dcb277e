// Moves a busy namespace between three cells, and reports what clients of the Go library see. ../measure.py runs it.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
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
)

var moves = []struct{ label, command string }{
	{"move", "cells move bench cell-1"},
	{"move back", "cells move bench root"},
	{"spread", "cells spread bench"},
	{"move back from all", "cells move bench root"},
}

func main() {
	flag.Parse()
	if flag.NArg() != 2 {
		fmt.Fprintf(os.Stderr, "found the arguments %q, expected options, the path of kunci, and the root cell's address\n", flag.Args())
		flag.PrintDefaults()
		os.Exit(2)
	}
	// The nodes need the same processors.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	if err := measure(flag.Arg(0), flag.Arg(1)); err != nil {
		fmt.Fprintln(os.Stderr, "FAILED:", err)
		os.Exit(1)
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
