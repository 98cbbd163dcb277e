//! A client's stream, with or without TLS. Its non-blocking reads and writes deal in plain text either way.

use super::Protocol;
use crate::certificates::client_tls::{ClientTls, TlsChanges, asked_for};
use crate::net::accept::TLS_BYTES;
use crate::net::streams::{ClientStream, close};
use futures::FutureExt as _;
use futures::future::{BoxFuture, MaybeDone, maybe_done};
use kunci_process::stall::InputWatch;
use kunci_process::{ClientMemory, MemoryUse, sleep};
use kunci_tls::{ends_at, identities};
use rustls::ServerConnection;
use rustls::pki_types::CertificateDer;
use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

/// A stream, and TLS over it if there is any.
pub(crate) struct Secured<S> {
    stream: S,
    /// Boxed, because a stream is moved through several futures, each of which keeps room for it.
    tls: Option<Box<Mutex<TlsState>>>,
    /// The names in the client's certificate.
    identities: Vec<String>,
}

struct TlsState {
    session: ServerConnection,
    /// Bytes that were decrypted and not read yet.
    unread: usize,
    /// Whether a `close_notify` has arrived. The socket may stay open, and never become readable again.
    peer_has_closed: bool,
    /// Bytes from a writer that are encrypted but not completely in the socket yet. They are reported as written once they are,
    /// and until then the writer offers the same bytes again.
    under_way: usize,
    /// Yields the reason when the client's certificate, if it has one, stops being valid. The connection ends then.
    ends: Option<Pin<Box<MaybeDone<BoxFuture<'static, &'static str>>>>>,
}

impl<S: ClientStream> Secured<S> {
    /// A stream without TLS.
    pub(super) fn plain(stream: S) -> Self {
        Self { stream, tls: None, identities: Vec::new() }
    }

    /// Performs the handshake on a stream of which `first` was read already. Returns the protocol that the client asked for, if
    /// any.
    ///
    /// # Errors
    /// When the handshake fails, or the stream breaks. The client gets the reason as a TLS alert.
    pub(super) async fn shake_hands(
        self,
        tls: &ClientTls,
        first: &[u8],
        memory: &ClientMemory,
    ) -> io::Result<(Self, Option<Protocol>)> {
        let changes = tls.changes();
        let session = tls.session().map_err(io::Error::other)?;
        let mut state = TlsState { session, unread: 0, peer_has_closed: false, under_way: 0, ends: None };
        let mut first = first;
        state.session.read_tls(&mut first)?;
        if let Err(error) = state.agree(&self.stream, memory).await {
            // Closing with unread input would reset the connection, and the client would lose the alert.
            close(&self.stream).await;
            return Err(error);
        }
        let protocol = asked_for(state.session.alpn_protocol());
        let certificate = state.session.peer_certificates().and_then(<[_]>::first);
        let identities = certificate.map(identities).unwrap_or_default();
        let chain = state.session.peer_certificates().map(<[_]>::to_vec);
        state.ends = chain.map(|chain| Box::pin(maybe_done(certificate_ends(chain, changes).boxed())));
        Ok((Self { stream: self.stream, tls: Some(Box::new(Mutex::new(state))), identities }, protocol))
    }

    /// Fails once the client's certificate has expired or is no longer trusted.
    fn poll_certificate(&self, cx: &mut Context<'_>) -> io::Result<()> {
        let mut tls = self.tls();
        let Some(ends) = tls.as_mut().and_then(|tls| tls.ends.as_mut()) else { return Ok(()) };
        let _ = ends.as_mut().poll(cx);
        ends.as_mut().output_mut().map_or(Ok(()), |why| Err(io::Error::new(ErrorKind::TimedOut, *why)))
    }

    fn tls(&self) -> Option<MutexGuard<'_, TlsState>> {
        self.tls.as_ref().map(|tls| tls.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Waits until a client's certificate expires or its authority is removed, and says which.
async fn certificate_ends(chain: Vec<CertificateDer<'static>>, changes: TlsChanges) -> &'static str {
    let expires = async {
        let Some(ends_at) = chain.first().and_then(ends_at) else { return std::future::pending().await };
        sleep(Duration::from_secs(ends_at.saturating_sub(kunci_process::since_1970().as_secs()))).await;
    };
    tokio::select! {
        biased;
        () = expires => "the client's certificate has expired",
        () = changes.distrust(&chain) => "the authority of the client's certificate was removed",
    }
}

impl TlsState {
    /// Processes the bytes that were read, and continues until the handshake is complete.
    async fn agree(&mut self, stream: &impl ClientStream, memory: &ClientMemory) -> io::Result<()> {
        let mut bytes = TLS_BYTES;
        let mut reserved = memory.reserve(MemoryUse::Arrival, bytes).map_err(io::Error::other)?;
        self.take_packets(stream)?;
        while self.session.is_handshaking() || self.session.wants_write() {
            match self.flush(stream) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    poll_fn(|cx| stream.poll_writable(cx)).await?;
                    continue;
                }
                flushed => flushed?,
            }
            if !self.session.is_handshaking() {
                break;
            }
            poll_fn(|cx| stream.poll_readable(cx)).await?;
            match self.receive(stream) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                received => {
                    bytes += received?;
                    reserved.try_resize(bytes).map_err(io::Error::other)?;
                }
            }
        }
        Ok(())
    }

    /// Reads once from the stream; 0 is the end.
    fn receive(&mut self, stream: &impl ClientStream) -> io::Result<usize> {
        let count = self.session.read_tls(&mut Encrypted(stream))?;
        self.take_packets(stream)?;
        Ok(count)
    }

    fn take_packets(&mut self, stream: &impl ClientStream) -> io::Result<()> {
        match self.session.process_new_packets() {
            Ok(state) => {
                self.unread = state.plaintext_bytes_to_read();
                self.peer_has_closed = state.peer_has_closed();
                Ok(())
            }
            Err(error) => {
                // Sends the TLS alert, if the socket takes it.
                drop(self.flush(stream));
                Err(io::Error::new(ErrorKind::InvalidData, error))
            }
        }
    }

    fn read(&mut self, stream: &impl ClientStream, bytes: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.session.reader().read(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                // Closed without TLS's close_notify. That is harmless, because each protocol knows when a request is complete.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(0),
                read => {
                    let count = read?;
                    self.unread = self.unread.saturating_sub(count);
                    return Ok(count);
                }
            }
            self.receive(stream)?;
        }
    }

    fn write(&mut self, stream: &impl ClientStream, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        if self.under_way == 0 {
            self.under_way = self.session.writer().write_vectored(bytes)?;
        }
        self.flush(stream)?;
        Ok(std::mem::take(&mut self.under_way))
    }

    fn flush(&mut self, stream: &impl ClientStream) -> io::Result<()> {
        while self.session.wants_write() {
            self.session.write_tls(&mut Encrypted(stream))?;
        }
        Ok(())
    }
}

/// The raw stream, in the form that rustls reads and writes.
struct Encrypted<'a, S>(&'a S);

impl<S: ClientStream> Read for Encrypted<'_, S> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(bytes)
    }
}

impl<S: ClientStream> Write for Encrypted<'_, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<S: ClientStream> ClientStream for Secured<S> {
    fn prepare(&self) -> io::Result<()> {
        self.stream.prepare()
    }

    fn peer_address(&self) -> Option<SocketAddr> {
        self.stream.peer_address()
    }

    fn input(&self) -> Option<&InputWatch> {
        self.stream.input()
    }

    fn identities(&self) -> &[String] {
        &self.identities
    }

    fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_certificate(cx)?;
        if self.tls().is_some_and(|tls| tls.unread > 0 || tls.peer_has_closed) {
            return Poll::Ready(Ok(()));
        }
        self.stream.poll_readable(cx)
    }

    fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_certificate(cx)?;
        self.stream.poll_writable(cx)
    }

    fn try_read(&self, bytes: &mut [u8]) -> io::Result<usize> {
        match self.tls() {
            Some(mut tls) => tls.read(&self.stream, bytes),
            None => self.stream.try_read(bytes),
        }
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self.tls() {
            Some(mut tls) => tls.write(&self.stream, &[IoSlice::new(bytes)]),
            None => self.stream.try_write(bytes),
        }
    }

    fn try_write_vectored(&self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.tls() {
            Some(mut tls) => tls.write(&self.stream, bytes),
            None => self.stream.try_write_vectored(bytes),
        }
    }

    fn end_writing(&self) -> io::Result<()> {
        if let Some(mut tls) = self.tls() {
            tls.session.send_close_notify();
            // A peer that has stopped reading needs no close_notify.
            drop(tls.flush(&self.stream));
        }
        self.stream.end_writing()
    }

    async fn closed_by_peer(&self) {
        self.stream.closed_by_peer().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::ClientTlsFiles;
    use crate::net::tcp::AcceptedStream;
    use kunci_process::timeout;
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType};
    use rustls::pki_types::pem::PemObject as _;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
    use std::sync::Arc;
    use tokio::net::TcpStream;
    use tokio_rustls::{TlsConnector, client::TlsStream};

    /// Both ends of a TLS connection whose client has this certificate: the node's, then the client's.
    async fn connected(client: CertificateParams) -> (Secured<AcceptedStream>, TlsStream<TcpStream>) {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let directory = kunci_harness::tempdir();
        let path = |name: &str| directory.path().join(name);
        let issue = |params: CertificateParams| {
            let key = KeyPair::generate().unwrap();
            (params.signed_by(&key, &ca).unwrap().pem(), key.serialize_pem())
        };
        let (cert, key) = issue(CertificateParams::new(vec!["localhost".to_owned()]).unwrap());
        for (name, text) in [("ca", ca.pem()), ("cert", cert), ("key", key)] {
            std::fs::write(path(name), text).unwrap();
        }
        let tls = ClientTls::load(ClientTlsFiles {
            cert: path("cert"),
            key: path("key"),
            client_ca: Some(path("ca")),
            is_client_cert_required: true,
            is_tls13_required: false,
        })
        .unwrap();

        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(ca.pem().as_bytes()).unwrap()).unwrap();
        let (cert, key) = issue(client);
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_root_certificates(roots)
            .with_client_auth_cert(
                vec![CertificateDer::from_pem_slice(cert.as_bytes()).unwrap()],
                PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap(),
            )
            .unwrap();
        let mut listener = kunci_process::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let stream = TcpStream::connect(listener.address()).await.unwrap();
        let mut accepted = listener.accept().await.unwrap();
        let connector = TlsConnector::from(Arc::new(config));
        let (served, connected) = tokio::join!(
            async {
                // As a node does. Without a first byte, the session would take the stream for ended.
                let first = tokio::io::AsyncReadExt::read_u8(&mut accepted).await.unwrap();
                Secured::plain(AcceptedStream::from(accepted))
                    .shake_hands(&tls, &[first], &ClientMemory::default())
                    .await
            },
            connector.connect(ServerName::try_from("localhost").unwrap(), stream),
        );
        (served.unwrap().0, connected.unwrap())
    }

    /// The common name isn't trusted, because authorities may not check it. Trusting it caused CVE-2018-16886 in etcd.
    #[tokio::test]
    async fn a_client_is_who_its_certificates_alternative_names_say_and_never_its_common_name() {
        let mut params = CertificateParams::new(vec!["report.jobs.corp".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, "root");
        let uri = "spiffe://corp/ns/jobs".try_into().unwrap();
        params
            .subject_alt_names
            .extend([SanType::URI(uri), SanType::Rfc822Name("a@corp".try_into().unwrap())]);
        let (served, _client) = connected(params).await;
        assert_eq!(
            served.identities(),
            ["dns:report.jobs.corp", "uri:spiffe://corp/ns/jobs", "email:a@corp"]
        );
    }

    #[tokio::test]
    async fn a_close_notify_that_arrives_with_data_ends_the_stream_while_the_socket_is_open() {
        let (served, mut client) = connected(CertificateParams::default()).await;
        let session = client.get_mut().1;
        session.writer().write_all(b"last").unwrap();
        session.send_close_notify();
        tokio::io::AsyncWriteExt::flush(&mut client).await.unwrap();

        for expected in [4, 0] {
            timeout(kunci_harness::HANG, poll_fn(|cx| served.poll_readable(cx))).await.unwrap().unwrap();
            assert_eq!(served.try_read(&mut [0; 8]).unwrap(), expected);
        }
    }

    #[tokio::test]
    async fn a_connection_ends_with_its_clients_certificate() {
        let mut params = CertificateParams::default();
        params.not_after =
            rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(kunci_process::since_1970().as_secs() + 6);
        let (served, _client) = connected(params).await;
        let ending = async {
            loop {
                match poll_fn(|cx| served.poll_readable(cx)).await {
                    // Readiness is cleared only by a read.
                    Ok(()) => drop(served.try_read(&mut [0; 1])),
                    Err(error) => return error,
                }
            }
        };
        let ended = timeout(kunci_harness::HANG, ending).await.unwrap();
        assert_eq!(ended.to_string(), "the client's certificate has expired");
    }
}
