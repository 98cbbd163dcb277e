// This file sets up TLS: the trusted CA certificates, and the client certificate.

package links

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
)

const caSetting = "Config.CAFile or, without Config.Endpoints, in KUNCI_CA_FILE"

// TLS names the PEM files by which a client and the nodes know each other.
type TLS struct {
	CAFile            string
	CertFile, KeyFile string // both or neither

	loaded atomic.Pointer[tls.Config]
}

// Load reads the files. It has to succeed once before a pool uses t.
func (t *TLS) Load() error {
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool()}
	authorities, err := readTextFile(t.CAFile)
	if err != nil {
		return fmt.Errorf("read the authority: %w", err)
	}
	if !config.RootCAs.AppendCertsFromPEM(authorities) {
		return fmt.Errorf("%s has no certificate: expected PEM, such as the ca.pem of `kunci cert ca`", t.CAFile)
	}
	if t.CertFile != "" {
		cert, err := t.keyPair()
		if err != nil {
			return fmt.Errorf("read the certificate %s with the key %s: %w", t.CertFile, t.KeyFile, err)
		}
		// From Config.Certificates, one of another authority would be left out without a word.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &cert, nil
		}
	}
	t.loaded.Store(config)
	return nil
}

func (t *TLS) keyPair() (tls.Certificate, error) {
	cert, certErr := readTextFile(t.CertFile)
	key, keyErr := readTextFile(t.KeyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// secure shakes hands with the files as they are now. While they can't be read, as between the
// replacement of a certificate and of its key, it uses those that were read last.
func (t *TLS) secure(socket net.Conn, address, protocol string) (net.Conn, error) {
	stale := t.Load()
	config := t.loaded.Load().Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // it was dialled, so it has this form
	config.NextProtos = []string{protocol}
	conn := tls.Client(socket, config)
	err := conn.Handshake()
	if err != nil && stale != nil {
		err = failures{err, stale}
	}
	return conn, err
}

// explainTLS adds to an error of TLS what to do about it.
func explainTLS(err error) error {
	var advice string
	var op *net.OpError
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		advice = "name the cluster's authority in " + caSetting
	case errors.As(err, new(x509.HostnameError)):
		advice = "use an address of its certificate, or make another with `kunci cert node ID --replace --host HOST`"
	case errors.As(err, new(tls.RecordHeaderError)):
		advice = "leave out Config.CAFile and KUNCI_CA_FILE for a cluster without TLS"
	case errors.As(err, &op) && op.Op == "remote error":
		advice = "check that Config.CertFile or KUNCI_CERT_FILE is valid now, and signed by the node's --client-ca"
	default:
		return err
	}
	return fmt.Errorf("%w; %s", err, advice)
}
