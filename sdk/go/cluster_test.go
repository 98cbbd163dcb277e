// Real nodes for the tests that need more than the test server has: a cluster, or TLS.

package kunci_test

import (
	"bufio"
	"cmp"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

func command(dir, args string) *exec.Cmd {
	cmd := exec.Command(cmp.Or(os.Getenv("KUNCI_BIN"), "kunci"), strings.Fields(args)...)
	cmd.Dir = dir
	return cmd
}

func run(t *testing.T, dir string, commands ...string) {
	t.Helper()
	for _, args := range commands {
		if output, err := command(dir, args).CombinedOutput(); err != nil {
			t.Fatalf("kunci %s: %v\n%s", args, err, output)
		}
	}
}

// serve starts a node that waits for a cluster.
func serve(t *testing.T, dir, flags string) (address string, kill func()) {
	cmd := command(dir, "server --wait-for-cluster --listen 127.0.0.1:0 --peer 127.0.0.1:0 "+flags)
	output, err := cmd.StderrPipe()
	equal(t, cmp.Or(err, cmd.Start()), nil)
	kill = func() {
		cmd.Process.Kill()
		cmd.Wait()
	}
	t.Cleanup(kill)
	defer time.AfterFunc(limit, func() { cmd.Process.Kill() }).Stop()
	for lines := bufio.NewScanner(output); lines.Scan(); t.Log(lines.Text()) {
		if found := regexp.MustCompile(`clients on ([\d.:]+)`).FindStringSubmatch(lines.Text()); found != nil {
			go io.Copy(io.Discard, output)
			return found[1], kill
		}
	}
	t.Fatal("the node didn't log its address")
	return "", nil
}

func connect(t *testing.T, config kunci.Config, opts ...kunci.ClientOption) (client *kunci.Client) {
	t.Helper()
	var err error
	opts = append([]kunci.ClientOption{kunci.RetryTimeout(limit)}, opts...)
	becomes(func() bool {
		client, err = kunci.ConnectWith(background, config, opts...)
		return err == nil
	})
	equal(t, err, nil)
	t.Cleanup(func() { client.Close() })
	return client
}
