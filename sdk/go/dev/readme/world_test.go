// Defines the names that the examples of README.md use. extract.awk puts the examples beside this file.

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

var (
	orders = []string{"tea", "rice"}
	store  emptyStore
)

type emptyStore struct{}

func (emptyStore) Write(ctx context.Context, token uint64, order string) error { return ctx.Err() }

func schedule(ctx context.Context, token uint64) error { return ctx.Err() }

func myWorker(ctx context.Context, _ *kunci.Lock) error {
	<-ctx.Done()
	return ctx.Err()
}

// inWorld runs an example with a client, with endpoints that speak TLS, and in a directory with the files for
// them.
func inWorld(t *testing.T, example func(context.Context, *kunci.Client, []string) error) {
	server := kuncitest.Start(t, kuncitest.RequireAccess())
	before, err := os.Getwd()
	check(t, err, os.Chdir(t.TempDir()))
	defer os.Chdir(before)
	for _, args := range []string{"cert ca", "cert node 1 --host 127.0.0.1", "cert client worker"} {
		check(t, exec.Command(os.Getenv("KUNCI_BIN"), strings.Fields(args)...).Run())
	}
	check(t, os.Rename("client-worker.pem", "worker.pem"), os.Rename("client-worker.key", "worker.key"),
		os.WriteFile("worker.token", []byte(server.AccessToken), 0o600))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	check(t, example(ctx, server.Client(), []string{withTLS(t, server.Endpoint)}))
}

// withTLS returns an address that leads to the test server, which itself speaks no TLS.
func withTLS(t *testing.T, endpoint string) string {
	cert, err := tls.LoadX509KeyPair("node-1.pem", "node-1.key")
	check(t, err)
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert, NextProtos: []string{"kunci/1"},
	})
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	pass := func(to, from net.Conn) {
		io.Copy(to, from)
		to.Close()
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if node, err := net.Dial("tcp", endpoint); err == nil {
				go pass(node, client)
				go pass(client, node)
			}
		}
	}()
	return listener.Addr().String()
}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := cmp.Or(errs...); err != nil {
		t.Fatal(err)
	}
}
