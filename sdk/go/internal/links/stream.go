// This file opens a connection: TCP, TLS, and the protocol's hello.

package links

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

const (
	// welcomeWithin bounds TLS and the hello: a node that only accepts doesn't count as one.
	welcomeWithin = 2500 * time.Millisecond
	// readBytesMax has room for the longest answer, and for several hundred usual ones.
	readBytesMax = wire.AnswerBytesMax + len("\r\n")
)

var (
	errTokenReplaced = errors.New("the access token was replaced")
	errEndlessLine   = errors.New("it sent a longer line than the protocol allows; check that it is a kunci node")
)

// A stream is a connection whose hello was answered.
type stream struct {
	socket net.Conn // below TLS, whose own Close may block
	writer io.Writer
	reader *bufio.Reader

	// welcome is nil when the node doesn't know the client. It then refuses each request, and says why.
	welcome *wire.Answer
	// shown is the access token of the hello.
	shown string
	// roundTripMax is twice the time of the hello, so that a slow network isn't taken for silence.
	roundTripMax time.Duration
}

func handshake(ctx context.Context, address string, config *Config) (*stream, error) {
	socket, err := dial(ctx, address, net.DefaultResolver.LookupIPAddr)
	if err != nil {
		return nil, err
	}
	s := &stream{socket: socket, shown: config.Token.current()}
	stop := context.AfterFunc(ctx, func() { socket.Close() })
	err = s.greet(address, config)
	switch {
	case !stop():
		err = ctx.Err()
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = fmt.Errorf("connected, and no welcome within %v", welcomeWithin)
	}
	if err != nil {
		socket.Close()
		return nil, explainTLS(err)
	}
	return s, nil
}

func (s *stream) greet(address string, config *Config) (err error) {
	conn := s.socket
	if err := conn.SetDeadline(time.Now().Add(welcomeWithin)); err != nil {
		return err
	}
	if config.TLS != nil {
		if conn, err = config.TLS.secure(conn, address, "kunci/1"); err != nil {
			return err
		}
	}
	s.writer, s.reader = conn, bufio.NewReaderSize(conn, readBytesMax)
	began := time.Now()
	hello := wire.Request{Op: wire.Hello, AccessToken: s.shown}
	if _, err := conn.Write(hello.Append(nil, ownTag)); err != nil {
		return err
	}
	answer, err := s.next()
	for err == nil && answer.Result == wire.Unknown {
		answer, err = s.next()
	}
	s.roundTripMax = 2 * time.Since(began)
	switch {
	case err != nil:
		return err
	case answer.Result == wire.Welcome && answer.Version < wire.Version:
		return fmt.Errorf("the node speaks version %d of the protocol: expected %d; upgrade the node", answer.Version, wire.Version)
	case answer.Result == wire.Welcome:
		s.welcome = answer
	case answer.Result != wire.Refused:
		return errAstray
	case answer.Code == "tls_required":
		return errors.New("the node speaks TLS; name its cluster's authority in " + caSetting)
	case answer.Code != "unauthenticated":
		return errors.New(answer.Explain())
	case config.Token.replaced(s.shown):
		return errTokenReplaced
	}
	return conn.SetDeadline(time.Time{})
}

// hasLine reports whether next returns without reading the socket.
func (s *stream) hasLine() bool {
	buffered, _ := s.reader.Peek(s.reader.Buffered())
	return bytes.IndexByte(buffered, '\n') >= 0
}

func (s *stream) next() (*wire.Answer, error) {
	for !s.hasLine() {
		if s.reader.Buffered() >= wire.AnswerBytesMax+len("\r\n") {
			return nil, errEndlessLine
		}
		if _, err := s.reader.Peek(s.reader.Buffered() + 1); err == io.EOF {
			return nil, errors.New("closed by the node")
		} else if err != nil {
			return nil, err
		}
	}
	line, _ := s.reader.ReadSlice('\n')
	if len(line) > wire.AnswerBytesMax+len("\r\n") {
		return nil, errEndlessLine
	}
	return wire.Parse(string(line[:len(line)-1]))
}
