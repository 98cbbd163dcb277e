// Clients that the environment configures. These tests set variables, so they aren't parallel.

package kunci_test

import (
	"os"
	"strings"
	"testing"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

func TestAnErrorNamesTheVariable(t *testing.T) {
	t.Setenv("KUNCI_ENDPOINTS", startNode(t, usual).address)
	for variable, words := range map[string]string{
		"KUNCI_ENDPOINTS": "isn't an address", "KUNCI_CA_FILE": "no such file",
		"KUNCI_CERT_FILE": "KUNCI_KEY_FILE", "KUNCI_KEY_FILE": "KUNCI_CERT_FILE",
		"KUNCI_ACCESS_TOKEN_FILE": "no such file", "KUNCI_ACCESS_TOKEN": "a single word",
		"KUNCI_BEST_EFFORT": "expected 1, true",
	} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, "not right")
			err := is(t, errOf(kunci.Connect(background, kunci.Config{})), kunci.ErrInvalid)
			says(t, err, variable)
			says(t, err, words)
		})
	}
}

func TestTheTokenComesFromTheConfigOrElseTheFileOrElseTheVariable(t *testing.T) {
	server, file := kuncitest.Start(t, kuncitest.RequireAccess()), t.TempDir()+"/token"
	t.Setenv("KUNCI_ENDPOINTS", server.Endpoint)
	t.Setenv("KUNCI_ACCESS_TOKEN_FILE", "")
	t.Setenv("KUNCI_ACCESS_TOKEN", string(server.AccessToken))
	status(t, connect(t, kunci.Config{}), "r")

	equal(t, os.WriteFile(file, []byte("\ufeff"+server.AccessToken+"\r\n"), 0o600), nil)
	t.Setenv("KUNCI_ACCESS_TOKEN_FILE", file)
	t.Setenv("KUNCI_ACCESS_TOKEN", "wrong")
	status(t, connect(t, kunci.Config{}), "r")

	t.Setenv("KUNCI_ACCESS_TOKEN_FILE", "missing")
	status(t, connect(t, kunci.Config{AccessToken: server.AccessToken}), "r")
}

func TestOnlyAClientWithoutEndpointsReadsTheVariables(t *testing.T) {
	node := startNode(t, script{"H": "W H version=3 cluster=c1 agreement=priority #0\n"})
	t.Setenv("KUNCI_ENDPOINTS", node.address)
	t.Setenv("KUNCI_ACCESS_TOKEN", "hunter2")
	t.Setenv("KUNCI_BEST_EFFORT", "1")
	equal(t, is(t, errOf(node.client(kunci.Config{}).Acquire(background, "r")), kunci.ErrRefused).Code, "best_effort")
	equal(t, strings.Contains(node.got("H")[0], "hunter2"), false)

	equal(t, acquire(t, connect(t, kunci.Config{}), "r").Release(), nil)
	says(t, node.got("H"), "hunter2")
}

func TestListAndWatchUseTLSAndFollowTheTokenFile(t *testing.T) {
	dir := t.TempDir()
	run(t, dir, "cert ca", "cert node 1 --host 127.0.0.1", "cert client worker")
	address, _ := serve(t, dir, "--tls-cert node-1.pem --tls-key node-1.key --client-ca ca.pem --client-cert-required")
	t.Setenv("KUNCI_ENDPOINTS", address)
	t.Setenv("KUNCI_CA_FILE", dir+"/ca.pem")
	t.Setenv("KUNCI_CERT_FILE", dir+"/client-worker.pem")
	t.Setenv("KUNCI_KEY_FILE", dir+"/client-worker.key")
	run(t, dir, "cluster form --admin-token-file admin.token")
	t.Setenv("KUNCI_ACCESS_TOKEN_FILE", dir+"/admin.token")
	run(t, dir, "access caller put reader --role viewer", "access token new reader --file reader.token")

	reader := kunci.Config{AccessTokenFile: dir + "/reader.token"}
	lister, events := connect(t, reader), watch(t, connect(t, reader), "r")
	old, err := os.ReadFile(reader.AccessTokenFile)
	equal(t, err, nil)
	run(t, dir, "access token new reader --file reader.token", "access token remove "+strings.Split(string(old), "_")[1])
	defer acquire(t, connect(t, kunci.Config{}), "r").Release()
	next(t, events, "granted", "r")
	equal(t, len(list(t, lister, "")), 1)

	run(t, dir, "access caller remove reader")
	equal(t, is(t, errOf(events.Next()), kunci.ErrRefused).Code, "unauthenticated")
}
