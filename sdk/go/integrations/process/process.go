// Package process runs the test program again in a role, so that a test can pause or kill it.
package process

import (
	"bufio"
	"cmp"
	"io"
	"log"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const roleVariable = "TEST_ROLE"

// Main runs the tests, or play in a process that [Start] has started.
func Main(m *testing.M, play func(role string) error) {
	role := os.Getenv(roleVariable)
	if role == "" {
		m.Run()
		return
	}
	go func() {
		io.Copy(io.Discard, os.Stdin)
		log.Fatal("the test has ended")
	}()
	if err := play(role); err != nil {
		log.Fatal(err)
	}
}

// A Process ends with its test.
type Process struct {
	*os.Process
	t      *testing.T
	lines  chan string
	cmd    *exec.Cmd
	stderr *strings.Builder
}

// Start runs a role as a client of the node at endpoint.
func Start(t *testing.T, role, endpoint string) *Process {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), roleVariable+"="+role, "KUNCI_ENDPOINTS="+endpoint)
	stderr := new(strings.Builder)
	cmd.Stderr = io.MultiWriter(t.Output(), stderr)
	_, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	if err := cmp.Or(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	p := &Process{cmd.Process, t, make(chan string, 100), cmd, stderr}
	go func() {
		defer close(p.lines)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			p.lines <- lines.Text()
		}
	}()
	return p
}

// Fails waits for the process to exit with code 1, and checks that its last line of errors has these words.
func (p *Process) Fails(words string) {
	p.t.Helper()
	defer time.AfterFunc(time.Minute, func() { p.Kill() }).Stop()
	p.cmd.Wait()
	text := strings.TrimSpace(p.stderr.String())
	if last := text[strings.LastIndex(text, "\n")+1:]; p.cmd.ProcessState.ExitCode() != 1 || !strings.Contains(last, words) {
		p.t.Fatalf("got %v after %q, want exit status 1 after %q", p.cmd.ProcessState, last, words)
	}
}

// HasExited reports whether the output has ended. It drops the lines before that end.
func (p *Process) HasExited() bool {
	for {
		select {
		case _, open := <-p.lines:
			if !open {
				return true
			}
		default:
			return false
		}
	}
}

// Says waits for the next line, checks how it begins, and returns the rest.
func (p *Process) Says(prefix string) string {
	p.t.Helper()
	var line string
	select {
	case line = <-p.lines:
	case <-time.After(2 * time.Minute):
	}
	rest, ok := strings.CutPrefix(line, prefix)
	if !ok {
		p.t.Fatalf("got the line %q, want %q", line, prefix)
	}
	return rest
}
