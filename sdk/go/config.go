// The settings of a client, and their defaults.

package kunci

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"kunci.example/kunci-client/internal/clock"
	"kunci.example/kunci-client/internal/links"
	"kunci.example/kunci-client/internal/wire"
)

const retryTimeoutDefault = 5 * time.Second

var (
	nodeURL     = regexp.MustCompile(`^(?i)http(s)?://([^/@?#]+)/?$`)
	fileContent = regexp.MustCompile(`-----BEGIN|^\s*kunci_[0-9a-f]{16}_`)
)

// A Config has the settings of a [Client]. [ConnectWith] takes further ones.
//
// If Endpoints is empty, the environment fills in the fields that aren't set, as it does for the command line:
//
//	KUNCI_ENDPOINTS                  by default 127.0.0.1:7400
//	KUNCI_CA_FILE
//	KUNCI_CERT_FILE, KUNCI_KEY_FILE  neither is read if CertFile or KeyFile is set
//	KUNCI_ACCESS_TOKEN_FILE          or else KUNCI_ACCESS_TOKEN; neither is read if the Config has a token or its file
//	KUNCI_BEST_EFFORT                1, true, 0 or false
//
// An empty variable is unset. A Config with Endpoints reads none of these, so that no token goes to another cluster.
type Config struct {
	// Endpoints are addresses of nodes, each as host:port. One is enough to find the leader; with several, the client
	// keeps working when a node fails. An address may begin with http://, or with https:// if CAFile is set, but
	// locks always use the native protocol. One entry may contain several addresses, separated by commas.
	Endpoints []string

	// Owner is the name under which others see this client's locks: 1 to 128 bytes. The default is the host name and
	// process id.
	Owner string

	// BestEffort lets the client take locks on a cluster without a quorum, where a lock may get two
	// holders when a node dies or the network splits. By default an acquire there fails with ErrRefused
	// and the code "best_effort".
	BestEffort bool

	// CAFile turns on TLS 1.3. It is a PEM file with the CA certificates that signed the nodes' certificates. CertFile
	// and KeyFile are the optional client certificate and its key. All three are read again for each connection.
	CAFile, CertFile, KeyFile string

	// AccessToken authenticates the client to a cluster with access control.
	AccessToken Secret

	// AccessTokenFile has the access token, in place of AccessToken. It is read again when a node
	// refuses the token, so the token can be replaced while locks are held.
	AccessTokenFile string

	// Logger gets a warning when a release or a cancel fails, a lock becomes final, a hook panics, or an election goes
	// on after an error. It also gets the skips of RunOnce, at the level Info. Without it, only the warnings go to
	// slog.Default().
	Logger *slog.Logger

	// Clock is for tests, and package kuncitest sets it. The default is SystemClock.
	Clock Clock
}

// A ClientOption is a setting of a [Client] for [ConnectWith].
type ClientOption func(*clientOptions)

type clientOptions struct {
	sessions, discover bool
	hooks              Hooks
	retryTimeout       time.Duration
}

// RetryTimeout sets how long an acquire is retried while nodes answer that they are unavailable, for example during a
// leader election. The default is 5 s. Zero or [time.Nanosecond] turns these retries off. An acquire that may be in the
// queue goes on until its wait is over. If it gets no answer, it fails this long after its wait, or 5 s after it if that
// is later.
func RetryTimeout(d time.Duration) ClientOption { return func(o *clientOptions) { o.retryTimeout = d } }

func checkRetryTimeout(d time.Duration) error {
	if d == time.Nanosecond {
		return nil
	}
	return checkTime("retry timeout", d)
}

// Sessions sets whether locks belong to sessions. The client then begins one session for each [TTL] and [RenewEvery]
// in use, and one request renews all its locks. They become uncertain together, and are lost together when the
// session ends. The default is true if the process runs under `kunci guard`, and otherwise false.
//
// A waiter keeps its place through an outage that outlasts the TTL, unless its session has a lock that the program
// hasn't released.
//
// Some locks are still renewed singly: those with a [RequestID], and adopted ones.
func Sessions(on bool) ClientOption { return func(o *clientOptions) { o.sessions = on } }

// Discover sets whether the client also connects to the members that the cluster names, so that it keeps working when
// all nodes of Config.Endpoints are replaced. A member that can't be reached delays no request. The default is true.
func Discover(on bool) ClientOption { return func(o *clientOptions) { o.discover = on } }

// A Clock measures the time of a client's leases. It must be safe for concurrent use.
type Clock interface {
	// Now returns the time since a fixed instant. It never goes back, and never blocks.
	Now() time.Duration
	// OnAdvance calls f each time the clock is moved forward, until stop is called.
	OnAdvance(f func()) (stop func())
}

// SystemClock returns the default clock, which keeps running while the machine is suspended. On Linux it follows
// CLOCK_BOOTTIME or CLOCK_MONOTONIC_RAW, whichever has advanced more, and is at most 1 ms behind. Elsewhere it does the
// same with Go's wall clock and monotonic clock, so setting the date forward may lose a lock.
func SystemClock() Clock { return systemClock{} }

type systemClock struct{}

func (systemClock) Now() time.Duration             { return clock.Now() }
func (systemClock) OnAdvance(func()) (stop func()) { return func() {} }

// complete fills in the defaults, checks the settings, and returns those of the connections.
func (c *Config) complete() (config links.Config, err error) {
	if c.Owner == "" {
		c.Owner = defaultOwner()
	}
	if c.Clock == nil {
		c.Clock = SystemClock()
	}
	if err := wire.CheckID("owner", c.Owner); err != nil {
		return config, err
	}
	from, err := c.readEnvironment()
	if err != nil {
		return config, err
	}
	if config.Addresses, err = c.addresses(from); err != nil {
		return config, from.blame(err, "Endpoints")
	}
	if err := c.resolvePaths(from); err != nil {
		return config, err
	}
	if config.TLS, err = c.tls(from); err != nil {
		return config, err
	}
	config.Now, config.BestEffort = c.Clock.Now, c.BestEffort
	config.Token, err = c.accessToken()
	return config, from.blame(err, "AccessToken", "AccessTokenFile")
}

func (c *Config) addresses(from variables) (addresses []string, err error) {
	const expected = "expected host:port, such as 127.0.0.1:7400"
	for _, endpoint := range strings.Split(strings.Join(c.Endpoints, ","), ",") {
		endpoint = strings.TrimSpace(endpoint)
		if url := nodeURL.FindStringSubmatch(endpoint); url != nil {
			if url[1] != "" && c.CAFile == "" {
				return nil, errors.New("https:// needs TLS: name the cluster's authority in " + from.name("CAFile"))
			}
			endpoint = url[2]
		}
		endpoint = strings.TrimSuffix(endpoint, "/")
		switch {
		case endpoint == "" || slices.Contains(addresses, endpoint):
			// A list that a script made often ends in a comma.
		case strings.Contains(endpoint, "://") || strings.Contains(endpoint, "@"):
			// A URL may have a password in it, so it isn't repeated.
			return nil, errors.New("an endpoint is a URL, and this client locks over the native protocol: " + expected)
		case !wire.IsAddress(endpoint):
			return nil, fmt.Errorf("endpoint %q isn't an address: %s", endpoint, expected)
		default:
			addresses = append(addresses, endpoint)
		}
	}
	if len(addresses) == 0 {
		return nil, errors.New("found no address among the endpoints: " + expected)
	}
	return addresses, nil
}

// resolvePaths expands ~/, because no shell does that for a path from a configuration file. It refuses a secret that
// was given as a path, because the error for a missing file would print it.
func (c *Config) resolvePaths(from variables) error {
	for name, path := range map[string]*string{
		"CAFile": &c.CAFile, "CertFile": &c.CertFile, "KeyFile": &c.KeyFile, "AccessTokenFile": &c.AccessTokenFile,
	} {
		if fileContent.MatchString(*path) {
			return fmt.Errorf("%s isn't a path: expected the name of a file, not its content", from.name(name))
		}
		if rest, ok := strings.CutPrefix(*path, "~/"); ok {
			_, missing := os.Lstat(*path)
			if home, err := os.UserHomeDir(); err == nil && missing != nil {
				*path = filepath.Join(home, rest)
			}
		}
	}
	return nil
}

func (c *Config) tls(from variables) (*links.TLS, error) {
	switch {
	case (c.CertFile == "") != (c.KeyFile == ""):
		return nil, fmt.Errorf("found only one of %s and %s: set both", from.name("CertFile"), from.name("KeyFile"))
	case c.CAFile != "":
		files := &links.TLS{CAFile: c.CAFile}
		if err := files.Load(); err != nil || c.CertFile == "" {
			return files, from.blame(err, "CAFile")
		}
		files.CertFile, files.KeyFile = c.CertFile, c.KeyFile
		return files, from.blame(files.Load(), "CertFile", "KeyFile")
	case c.CertFile != "":
		return nil, errors.New("a client certificate needs TLS: name the cluster's authority in " + from.name("CAFile"))
	default:
		return nil, nil
	}
}

func (c *Config) accessToken() (*links.AccessToken, error) {
	switch {
	case c.AccessToken != "" && c.AccessTokenFile != "":
		return nil, errors.New("found both Config.AccessToken and Config.AccessTokenFile: set only one")
	case c.AccessToken != "":
		return links.FixedToken(string(c.AccessToken))
	case c.AccessTokenFile != "":
		return links.TokenInFile(c.AccessTokenFile)
	default:
		return new(links.AccessToken), nil
	}
}

func defaultOwner() string {
	host, _ := os.Hostname() // without one, the process id still tells something
	host = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return -1
		}
		return r
	}, host)
	return fmt.Sprintf("%.100s-%d", cmp.Or(host, "unnamed"), os.Getpid())
}
