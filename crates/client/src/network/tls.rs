//! Sets up TLS with the nodes, and turns TLS errors into messages that say what to do.

use kunci_process::BoxedStream;
use kunci_tls::{PemFile, fault};
use kunci_types::host_of;
use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CertificateError, ClientConfig, RootCertStore};
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Begins the message of a refused handshake. Failures travel through the client as text, so this marks them.
const REFUSED: &str = "the TLS handshake failed: ";

/// Whether an error's message is about a refused TLS handshake. Such a message has its own advice, and no request was read.
pub fn is_tls_refusal(message: &str) -> bool {
    message.contains(REFUSED)
}

/// The PEM files with which the client verifies the nodes and authenticates itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct TlsFiles {
    /// The authorities of the nodes' certificates. Without it, those that the system trusts.
    pub(crate) ca: Option<PathBuf>,
    /// The client's certificate, and its key.
    pub(crate) cert: Option<(PathBuf, PathBuf)>,
}

/// TLS for one protocol.
pub(crate) struct Tls {
    authorities: Authorities,
    cert: Option<(PathBuf, PathBuf)>,
    /// The protocol's name in the handshake (ALPN).
    protocol: &'static [u8],
    current: Mutex<Arc<ClientConfig>>,
}

/// The certificate authorities that may sign a node's certificate.
enum Authorities {
    File(PathBuf),
    /// Those that the system trusts. They are read once, because only a system update changes them.
    System(Arc<RootCertStore>),
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("cert", &self.cert).finish_non_exhaustive()
    }
}

impl Tls {
    /// Reads the files.
    ///
    /// # Errors
    /// Names the file, its fault, and what is expected.
    pub(crate) fn load(files: &TlsFiles, protocol: &'static [u8]) -> Result<Self, String> {
        let authorities = match &files.ca {
            Some(file) => Authorities::File(file.clone()),
            None => Authorities::System(system_authorities()?),
        };
        let cert = files.cert.clone();
        let config = config(&authorities, cert.as_ref(), protocol)?;
        Ok(Self { authorities, cert, protocol, current: Mutex::new(Arc::new(config)) })
    }

    /// Shakes hands with the node at `address`, a `host:port`.
    pub(crate) async fn secure(&self, address: &str, stream: BoxedStream) -> io::Result<BoxedStream> {
        let host = host_of(address).unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let connecting = TlsConnector::from(self.config()).connect(name, stream);
        Ok(Box::new(SecuredStream(connecting.await.map_err(with_advice)?)))
    }

    /// The configuration from the files as they are now, so that a long-running program uses renewed certificates.
    fn config(&self) -> Arc<ClientConfig> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        match config(&self.authorities, self.cert.as_ref(), self.protocol) {
            Ok(config) => *current = Arc::new(config),
            Err(error) => tracing::warn!(%error, "connecting with the certificates that were read before"),
        }
        current.clone()
    }
}

fn system_authorities() -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    let found = rustls_native_certs::load_native_certs();
    roots.add_parsable_certificates(found.certs);
    match (roots.is_empty(), found.errors.first()) {
        (false, _) => Ok(Arc::new(roots)),
        (true, Some(error)) => Err(format!("read the system's authorities: {error}; name one with --ca")),
        (true, None) => Err("this system knows no authorities: name the cluster's with --ca".to_owned()),
    }
}

fn config(
    authorities: &Authorities,
    cert: Option<&(PathBuf, PathBuf)>,
    protocol: &[u8],
) -> Result<ClientConfig, String> {
    let roots = match authorities {
        Authorities::File(file) => {
            let file = PemFile { what: "authority", file };
            Arc::new(file.authorities().map_err(|error| error.to_string())?)
        }
        Authorities::System(roots) => roots.clone(),
    };
    let provider = Arc::new(super::provider::provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots);
    let mut config = match cert {
        None => builder.with_no_client_auth(),
        Some((cert, key)) => {
            let cert = PemFile { what: "certificate", file: cert };
            let chain = cert.certificates().map_err(|error| error.to_string())?;
            let read = PemFile { what: "key", file: key }.private_key().map_err(|error| error.to_string())?;
            builder.with_client_auth_cert(chain, read).map_err(|error| {
                cert.unfit(format!("it can't be used with the key in {}: {error}", key.display())).to_string()
            })?
        }
    };
    // Sessions aren't resumed, so each connection presents the current certificates.
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![protocol.to_vec()];
    Ok(config)
}

/// A TLS stream with readable error messages. If a node rejects the client's certificate, the first read fails.
struct SecuredStream(TlsStream<BoxedStream>);

impl AsyncRead for SecuredStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, into).map_err(|error| match tls_error(&error) {
            Some(rustls::Error::AlertReceived(alert)) if of_own_certificate(*alert).is_some() => {
                with_advice(error)
            }
            _ => error,
        })
    }
}

impl AsyncWrite for SecuredStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// The same error, saying what to do about it.
fn with_advice(error: io::Error) -> io::Error {
    match tls_error(&error) {
        Some(cause) => io::Error::new(error.kind(), format!("{REFUSED}{}", advice(cause))),
        None => error,
    }
}

fn advice(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(error) => match error {
            // `BadSignature` means that another authority with the same name signed the certificate.
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "its certificate is signed by an authority that isn't known here; name the cluster's with --ca \
                 (KUNCI_CA_FILE)"
                    .to_owned()
            }
            CertificateError::NotValidForNameContext { presented, .. } => format!(
                "its certificate isn't for this address, but for {}; use such an address, or make it a certificate \
                 with `kunci cert node ID --replace --host HOST`, repeating --host for each of its names",
                presented.iter().map(|name| bare_name(name)).collect::<Vec<_>>().join(", ")
            ),
            CertificateError::ExpiredContext { .. } => {
                format!("its certificate {}; `kunci cert renew` makes new ones for the nodes", fault(error))
            }
            error => format!("its certificate {}", fault(error)),
        },
        rustls::Error::InvalidMessage(_) => {
            "it doesn't speak TLS; leave out --ca (KUNCI_CA_FILE) and https:// for a cluster without".to_owned()
        }
        rustls::Error::AlertReceived(alert) => of_own_certificate(*alert).map_or_else(|| error.to_string(), str::to_owned),
        other => other.to_string(),
    }
}

/// The advice for an alert by which a node refuses the client's certificate.
fn of_own_certificate(alert: AlertDescription) -> Option<&'static str> {
    Some(match alert {
        AlertDescription::CertificateRequired => {
            "it lets in only clients with a certificate; name yours with --cert and --key"
        }
        AlertDescription::CertificateExpired => {
            "this client's certificate has expired, or isn't valid yet; `kunci cert client NAME --replace` makes a new one"
        }
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "it doesn't know the authority of this client's certificate; use one that its --client-ca has signed"
        }
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateUnknown => {
            "it doesn't accept this client's certificate; use one for client authentication that its --client-ca has signed"
        }
        _ => return None,
    })
}

/// Extracts the name from `DnsName("db1")` or `IpAddress(10.0.0.1)`, for an error message.
fn bare_name(name: &str) -> &str {
    let inner = name.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
    inner.unwrap_or(name).trim_matches('"')
}
