// Package kuncitest runs a real kunci node for one test, with a clock that the test moves and faults
// that it chooses.
//
// [Start] runs `kunci test-server`, from the environment variable KUNCI_BIN or else from PATH. Each
// server has its own process, port and clock, so tests may run in parallel.
package kuncitest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

const (
	// limit bounds each wait for the server. It is long, because machines that run tests are busy.
	limit = 30 * time.Second
	// pastEveryDeadline is longer than any TTL that a policy allows.
	pastEveryDeadline = 2 * 365 * 24 * time.Hour
)

// A Server is a running test server. A method that fails ends the test with t.Fatal, so call the
// methods from the test's goroutine.
type Server struct {
	Endpoint    string       // the node's address, as host:port on loopback
	AccessToken kunci.Secret // with RequireAccess: a token that the node accepts

	t       testing.TB
	control string
	http    *http.Client
	clock   *clock
	stop    func() (stderr string)

	mu      sync.Mutex
	clients []*kunci.Client
	closed  bool
}

// An Option changes how the server starts.
type Option struct{ flag string }

// RequireAccess makes the server refuse clients that don't send Server.AccessToken.
func RequireAccess() Option { return Option{"--access"} }

// Start returns a server that is ready, and closes it when the test ends. The server also ends when
// the test's process dies.
func Start(t testing.TB, opts ...Option) *Server {
	t.Helper()
	cmd := exec.Command(cmp.Or(os.Getenv("KUNCI_BIN"), "kunci"), "test-server")
	for _, opt := range opts {
		cmd.Args = append(cmd.Args, opt.flag)
	}
	// A transport of its own ignores proxies, and mocks of http.DefaultTransport.
	direct := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: limit}
	s := &Server{t: t, http: direct, clock: newClock()}
	stdout, err := s.run(cmd)
	if err != nil {
		t.Fatalf("kuncitest: %v; set KUNCI_BIN to the program kunci, or put it on PATH", err)
	}
	var ready struct{ Endpoint, Control, AccessToken string }
	tooLate := time.AfterFunc(limit, func() { stdout.Close() })
	defer tooLate.Stop()
	if err := json.NewDecoder(stdout).Decode(&ready); err != nil {
		t.Fatalf("kuncitest: read the address of `%v`: %v\n%s", cmd, err, s.stop())
	}
	s.Endpoint, s.control, s.AccessToken = ready.Endpoint, ready.Control, kunci.Secret(ready.AccessToken)
	t.Cleanup(s.Close)
	return s
}

func (s *Server) run(cmd *exec.Cmd) (stdout io.ReadCloser, err error) {
	var stderr bytes.Buffer
	cmd.Stderr, cmd.WaitDelay = &stderr, time.Second
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if stdout, err = cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	s.stop = sync.OnceValue(func() string {
		// The server has nothing on disk, so there is no reason to wait for an orderly end.
		stdin.Close()
		cmd.Process.Kill()
		cmd.Wait()
		return stderr.String()
	})
	return stdout, cmd.Start()
}

// Client returns a connected client with the default settings. It is closed with the server.
func (s *Server) Client() *kunci.Client {
	s.t.Helper()
	return s.ClientWith(kunci.Config{})
}

// ClientWith is like [Server.Client] with other settings. It sets the endpoints and the clock, and
// the access token unless config has one.
func (s *Server) ClientWith(config kunci.Config) *kunci.Client {
	s.t.Helper()
	return s.Connect(config)
}

// Connect is like [Server.ClientWith], and also takes the options of [kunci.ConnectWith].
func (s *Server) Connect(config kunci.Config, opts ...kunci.ClientOption) *kunci.Client {
	s.t.Helper()
	config.Endpoints, config.Clock = []string{s.Endpoint}, s.clock
	if config.AccessToken == "" && config.AccessTokenFile == "" {
		config.AccessToken = s.AccessToken
	}
	client, err := kunci.ConnectWith(context.Background(), config, opts...)
	// A busy machine may be slower than the client's own time limits.
	for began := time.Now(); errors.Is(err, kunci.ErrUnreachable) && time.Since(began) < limit; {
		time.Sleep(time.Second)
		client, err = kunci.ConnectWith(context.Background(), config, opts...)
	}
	if err != nil {
		s.t.Fatalf("kuncitest: connect: %v", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients = append(s.clients, client)
	return client
}

// Close closes the clients and ends the server. Locks that are still held are lost. The end of the
// test calls it, and it may be called before.
func (s *Server) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return // another test's server may have the port by now
	}
	s.closed = true
	// A fault would delay the cancels and releases that the clients wait for. If this fails, the
	// server has ended already.
	s.call(http.MethodPost, "reset", fields{}, new(any))
	for _, client := range s.clients {
		client.Close()
	}
	// A closed client runs on until its last lock is gone.
	s.clock.advance(pastEveryDeadline)
	for _, client := range s.clients {
		client.Close()
	}
	s.stop()
}

// fields are the body of a control call.
type fields map[string]any

func (s *Server) post(name string, body fields) {
	s.t.Helper()
	s.mustCall(http.MethodPost, name, body, new(any))
}

func (s *Server) mustCall(method, name string, body fields, result any) {
	s.t.Helper()
	if err := s.call(method, name, body, result); err != nil {
		s.t.Fatalf("kuncitest: %s: %v", name, err)
	}
}

func (s *Server) call(method, name string, body fields, result any) error {
	var content bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&content).Encode(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, s.control+"/"+name, &content)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := s.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return json.NewDecoder(response.Body).Decode(result)
	}
	var refusal struct{ Detail string }
	json.NewDecoder(response.Body).Decode(&refusal) // without a detail, the status has to do
	return fmt.Errorf("%s: %s", response.Status, refusal.Detail)
}
