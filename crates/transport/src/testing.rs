//! In-memory streams and temporary certificates, for tests.

use crate::tls::{PeerTls, TlsError};
use futures::future::BoxFuture;
use kunci_process::{Arrivals, BoxedStream, Listener, Network, SimulatedNetwork, Stream};
use kunci_types::NodeId;
use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use tokio::sync::mpsc;

/// How many bytes an in-memory stream buffers in each direction.
const BYTES_ON_THE_WAY: usize = 64 << 10;

type Arriving = mpsc::UnboundedReceiver<io::Result<Stream>>;

/// Connects to one listener, whatever the address.
#[derive(Clone)]
pub(crate) struct Wire {
    to: mpsc::UnboundedSender<io::Result<Stream>>,
    /// The receiving end of `to`, kept here until the listener takes it.
    arriving: Arc<Mutex<Option<Arriving>>>,
}

/// A wire, and the listener at its end.
pub(crate) fn wire() -> (Wire, Listener) {
    let (to, arriving) = mpsc::unbounded_channel();
    let wire = Wire { to, arriving: Arc::new(Mutex::new(Some(arriving))) };
    let listener = listen_on(&wire.network());
    (wire, listener)
}

/// Listens on a network that has one address for each host.
pub(crate) fn listen_on(network: &Network) -> Listener {
    network.listen(([0, 0, 0, 0], 7402).into()).unwrap()
}

/// The connections that are sent into a channel.
pub(crate) fn arrivals(address: SocketAddr, mut arriving: Arriving) -> Arrivals {
    Arrivals { address, streams: Box::pin(futures::stream::poll_fn(move |cx| arriving.poll_recv(cx))) }
}

impl Wire {
    /// A connection without a handshake.
    pub(crate) fn raw(&self) -> BoxedStream {
        Box::new(self.stream())
    }

    fn stream(&self) -> Stream {
        let (here, there) = tokio::io::duplex(BYTES_ON_THE_WAY);
        self.to.send(Ok(Stream::simulated(there, None))).unwrap();
        Stream::simulated(here, None)
    }

    /// Makes the listener fail to accept a connection.
    pub(crate) fn fail(&self, error: io::Error) {
        self.to.send(Err(error)).unwrap();
    }

    pub(crate) fn network(&self) -> Network {
        Network::simulated(self.clone())
    }
}

impl SimulatedNetwork for Wire {
    fn listen(&self, address: SocketAddr) -> io::Result<Arrivals> {
        Ok(arrivals(address, self.arriving.lock().unwrap().take().ok_or(io::ErrorKind::AddrInUse)?))
    }

    fn connect<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async { Ok(self.stream()) })
    }
}

/// A CA, and the directory with all files that it made.
pub(crate) struct Ca {
    directory: tempfile::TempDir,
    issuer: Issuer<'static, KeyPair>,
}

/// The properties of a certificate to create.
pub(crate) struct Made {
    pub(crate) names: Vec<String>,
    pub(crate) not_after_year: i32,
    pub(crate) usages: Vec<ExtendedKeyUsagePurpose>,
}

impl Made {
    /// A valid certificate for this node.
    pub(crate) fn for_node(node_id: NodeId) -> Self {
        Self {
            names: vec![format!("node-{node_id}.kunci")],
            not_after_year: 4000,
            usages: vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth],
        }
    }
}

impl Ca {
    pub(crate) fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(4000, 1, 1);
        let key = KeyPair::generate().unwrap();
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("ca.pem"), params.self_signed(&key).unwrap().pem()).unwrap();
        Self { directory, issuer: Issuer::new(params, key) }
    }

    pub(crate) fn file(&self) -> PathBuf {
        self.directory.path().join("ca.pem")
    }

    /// Creates a certificate and its key, and returns their paths.
    pub(crate) fn make(&self, made: Made) -> (PathBuf, PathBuf) {
        let key = KeyPair::generate().unwrap();
        let name = made.names.join("+");
        let mut params = CertificateParams::new(made.names).unwrap();
        params.not_before = rcgen::date_time_ymd(2000, 1, 1);
        params.not_after = rcgen::date_time_ymd(made.not_after_year, 1, 1);
        params.extended_key_usages = made.usages;
        let cert = params.signed_by(&key, &self.issuer).unwrap();
        let files = (
            self.directory.path().join(format!("{name}.pem")),
            self.directory.path().join(format!("{name}.key")),
        );
        std::fs::write(&files.0, cert.pem()).unwrap();
        std::fs::write(&files.1, key.serialize_pem()).unwrap();
        files
    }

    /// The TLS settings of a node that has this certificate and trusts this CA.
    pub(crate) fn load(&self, made: Made) -> Result<PeerTls, TlsError> {
        self.load_believing(&self.file(), made)
    }

    /// The same, trusting the CA in another file.
    pub(crate) fn load_believing(&self, ca: &Path, made: Made) -> Result<PeerTls, TlsError> {
        let (cert, key) = self.make(made);
        PeerTls::load(ca, &cert, &key)
    }
}
