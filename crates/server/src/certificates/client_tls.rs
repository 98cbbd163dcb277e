//! Loads the certificate that a node shows its clients, and the authorities of client certificates.
//!
//! Changed files take effect together or not at all.

use kunci_api::Protocol;
use kunci_tls::{PemFile, TlsError, ends_at, lasting};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::version::{TLS12, TLS13};
use rustls::{Error, RootCertStore, ServerConfig, ServerConnection};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

/// The protocol names that a client may offer in the handshake (ALPN, RFC 7301): HTTP, the native protocol, and gRPC.
const HTTP: &[u8] = b"http/1.1";
const NATIVE: &[u8] = b"kunci/1";
const HTTP2: &[u8] = b"h2";

/// The PEM files of TLS with clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientTlsFiles {
    /// The node's certificate, followed by the intermediate certificates.
    pub cert: PathBuf,
    /// The key of that certificate.
    pub key: PathBuf,
    /// The authorities of clients' certificates. If it is set, a client may present a certificate.
    pub client_ca: Option<PathBuf>,
    /// Whether every client has to present one.
    pub is_client_cert_required: bool,
    /// Whether clients that offer only TLS 1.2 are refused.
    pub is_tls13_required: bool,
}

/// TLS with clients, as the files say. Clones share their state.
#[derive(Clone)]
pub struct ClientTls(Arc<ClientTlsState>);

struct ClientTlsState {
    files: ClientTlsFiles,
    current: watch::Sender<Arc<Loaded>>,
}

/// What was read from the files at one time.
struct Loaded {
    chain: Vec<CertificateDer<'static>>,
    clients: Option<Arc<RootCertStore>>,
    verifier: Arc<dyn ClientCertVerifier>,
    config: Arc<ServerConfig>,
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TLS with {}", self.0.files.cert.display())
    }
}

impl ClientTls {
    /// Reads the files and checks that they fit together.
    ///
    /// # Errors
    /// Says which file, what is wrong with it, and what is expected.
    pub fn load(files: ClientTlsFiles) -> Result<Self, TlsError> {
        let current = watch::Sender::new(Arc::new(Loaded::read(&files)?));
        Ok(Self(Arc::new(ClientTlsState { files, current })))
    }

    /// Reads the files again, and returns whether anything in them has changed. New connections use the new content. If the files
    /// can't be used, the previous content stays in force.
    ///
    /// # Errors
    /// As [`Self::load`].
    pub fn read_again(&self) -> Result<bool, TlsError> {
        let read = Loaded::read(&self.0.files)?;
        let is_new = !read.is_as(&self.current());
        if is_new {
            self.0.current.send_replace(Arc::new(read));
        }
        Ok(is_new)
    }

    /// The last second at which the certificate is good, since 1970.
    pub fn ends_at(&self) -> Option<u64> {
        self.current().chain.first().and_then(ends_at)
    }

    /// The node's side of a new connection.
    pub(crate) fn session(&self) -> Result<ServerConnection, Error> {
        ServerConnection::new(Arc::clone(&self.current().config))
    }

    /// Follows the changes of the files from now on.
    pub(crate) fn changes(&self) -> TlsChanges {
        TlsChanges(self.0.current.subscribe())
    }

    fn current(&self) -> Arc<Loaded> {
        Arc::clone(&self.0.current.borrow())
    }
}

/// The changes of the files since a connection began.
pub(crate) struct TlsChanges(watch::Receiver<Arc<Loaded>>);

impl TlsChanges {
    /// Waits until the files change so that no trusted authority vouches for the client's certificate chain.
    pub(crate) async fn distrust(mut self, chain: &[CertificateDer<'static>]) {
        while self.0.changed().await.is_ok() {
            if !self.0.borrow_and_update().trusts(chain) {
                return;
            }
        }
        std::future::pending::<()>().await;
    }
}

impl Loaded {
    fn read(files: &ClientTlsFiles) -> Result<Self, TlsError> {
        let cert = PemFile { what: "certificate", file: &files.cert };
        let chain = cert.certificates()?;
        let key = PemFile { what: "key", file: &files.key }.private_key()?;
        let now = kunci_process::since_1970().as_secs();
        if let Some(ended) = chain.first().and_then(ends_at).filter(|end| *end < now) {
            let ago = lasting(now - ended);
            return Err(cert
                .unfit(format!("it expired {ago} ago by this machine's clock: put a new one in its place")));
        }
        let clients = match &files.client_ca {
            Some(file) => Some(Arc::new(PemFile { what: "authority of clients", file }.authorities()?)),
            None => None,
        };
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = verifier(files, clients.clone(), Arc::clone(&provider))?;
        let config = config(files, (chain.clone(), key), Arc::clone(&verifier), provider)?;
        Ok(Self { chain, clients, verifier, config: Arc::new(config) })
    }

    fn trusts(&self, chain: &[CertificateDer<'static>]) -> bool {
        let now = UnixTime::since_unix_epoch(kunci_process::since_1970());
        chain
            .split_first()
            .is_some_and(|(own, between)| self.verifier.verify_client_cert(own, between, now).is_ok())
    }

    /// Whether the files had the same content before. A key that fits the same certificate is the same key.
    fn is_as(&self, other: &Self) -> bool {
        let roots = |loaded: &Self| loaded.clients.as_ref().map(|clients| clients.roots.clone());
        self.chain == other.chain && roots(self) == roots(other)
    }
}

fn verifier(
    files: &ClientTlsFiles,
    clients: Option<Arc<RootCertStore>>,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let Some(roots) = clients else { return Ok(WebPkiClientVerifier::no_client_auth()) };
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider);
    let verifier = if files.is_client_cert_required { verifier } else { verifier.allow_unauthenticated() };
    verifier.build().map_err(|error| {
        let file = files.client_ca.as_deref().unwrap_or(&files.cert);
        PemFile { what: "authority of clients", file }.unfit(format!("it can't be used: {error}"))
    })
}

fn config(
    files: &ClientTlsFiles,
    (chain, key): (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>),
    verifier: Arc<dyn ClientCertVerifier>,
    provider: Arc<CryptoProvider>,
) -> Result<ServerConfig, TlsError> {
    let cert = PemFile { what: "certificate", file: &files.cert };
    // All of rustls' suites for TLS 1.2 have forward secrecy and authenticated encryption.
    let versions: &[_] = if files.is_tls13_required { &[&TLS13] } else { &[&TLS13, &TLS12] };
    let builder = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(versions)
        .map_err(|error| cert.unfit(error.to_string()))?
        .with_client_cert_verifier(verifier);
    let mut config = builder.with_single_cert(chain, key).map_err(|error| match error {
        Error::InconsistentKeys(_) => PemFile { what: "key", file: &files.key }
            .unfit(format!("it isn't the key of the certificate in {}", files.cert.display())),
        other => cert.unfit(format!("it can't be used with this key: {other}")),
    })?;
    // Sessions are never resumed, so each connection presents current certificates, and there is no cache to fill.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    // The first of these that a client offers is chosen. Browsers and curl offer HTTP/1.1 and HTTP/2, gRPC clients only HTTP/2.
    config.alpn_protocols = vec![HTTP.to_vec(), NATIVE.to_vec(), HTTP2.to_vec()];
    Ok(config)
}

/// Which protocol a client asked for in the handshake, if it did.
pub(crate) fn asked_for(alpn: Option<&[u8]>) -> Option<Protocol> {
    match alpn {
        Some(HTTP) => Some(Protocol::Http),
        Some(NATIVE) => Some(Protocol::Native),
        Some(HTTP2) => Some(Protocol::Http2),
        _ => None,
    }
}
