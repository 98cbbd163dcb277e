//! The steps and time limits of the handshake on the called side.

use super::called_node::{AdmittedPeer, CalledNode, Destination};
use super::handshake_error::HandshakeError;
use super::peeked_stream::PeekedStream;
use super::stray_calls::StrayCall;
use super::throttled_log::ThrottledLog;
use crate::handshake::{
    self, HandshakeAnswer, HandshakeRefusal, HandshakeWelcome, Hello, RefusalCode, Unreadable,
};
use crate::streams::AcceptedStream;
use crate::tls::{PeerSecurity, ShownCertificate};
use kunci_process::BoxedStream;
use kunci_process::timeout;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// From the first packet to the answer.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(1);
/// How long a refused peer has to read the reason.
const READ_WITHIN: Duration = Duration::from_secs(1);

/// Performs the handshake of incoming connections.
pub(super) struct HandshakeServer {
    pub(super) security: PeerSecurity,
    pub(super) host: CalledNode,
    pub(super) stray_calls: watch::Sender<Option<StrayCall>>,
    pub(super) log: ThrottledLog,
}

/// A failed handshake, with its stream if the peer can still receive the reason.
struct FailedHandshake {
    failure: HandshakeError,
    stream: Option<BoxedStream>,
}

impl From<io::Error> for FailedHandshake {
    fn from(error: io::Error) -> Self {
        Self { failure: HandshakeError::Broken(error), stream: None }
    }
}

impl HandshakeServer {
    /// Runs the handshake of one connection, and records when the peer sends something.
    pub(super) async fn receive(self: Arc<Self>, arrival: AcceptedStream, has_spoken: Arc<AtomicBool>) {
        let AcceptedStream { stream, from } = arrival;
        match timeout(HANDSHAKE_WITHIN, self.shake(stream, &has_spoken)).await {
            Ok(Ok(())) => {}
            Ok(Err(FailedHandshake { failure, stream })) => {
                if !failure.is_of_joining() {
                    self.log.warn(failure.kind(), &from, &failure);
                }
                if let Some(stream) = stream {
                    drop(timeout(READ_WITHIN, failure.tell(stream)).await);
                }
            }
            Err(_) if has_spoken.load(Ordering::Relaxed) => {
                self.log.warn("slow", &from, &"its handshake took too long");
            }
            // A connection that only checks whether the port is open isn't logged.
            Err(_) => {}
        }
    }

    async fn shake(&self, stream: BoxedStream, has_spoken: &AtomicBool) -> Result<(), FailedHandshake> {
        let Some((first, mut peeked)) = PeekedStream::at(stream).await? else {
            return Ok(());
        };
        has_spoken.store(true, Ordering::Relaxed);
        match &self.security {
            PeerSecurity::Plain => {
                let hello = handshake::read(&mut peeked).await;
                self.answer(peeked.into_stream(), hello, None).await
            }
            PeerSecurity::Tls(_) if handshake::begins_plain(first) => {
                let text = "the peer address of this node takes TLS only: give the calling node --peer-ca, --peer-cert \
                            and --peer-key too";
                let failure = HandshakeError::Refused(HandshakeRefusal::new(RefusalCode::Certificate, text));
                Err(FailedHandshake { failure, stream: Some(Box::new(peeked)) })
            }
            PeerSecurity::Tls(tls) => {
                let (mut stream, shown) = tls.accept(Box::new(peeked)).await.map_err(|(error, stream)| {
                    let failure = tls
                        .explain_as_called(&error)
                        .map_or(HandshakeError::Broken(error), HandshakeError::Tls);
                    FailedHandshake { failure, stream: Some(stream) }
                })?;
                let hello = handshake::read(&mut stream).await;
                self.answer(stream, hello, Some(&shown)).await
            }
        }
    }

    async fn answer(
        &self,
        mut stream: BoxedStream,
        hello: Result<Hello, Unreadable>,
        shown: Option<&ShownCertificate>,
    ) -> Result<(), FailedHandshake> {
        let answered = match hello {
            Ok(hello) => self.welcome(&mut stream, &hello, shown).await,
            Err(unreadable) => Err(HandshakeError::Unreadable(unreadable)),
        };
        match answered {
            Ok(None) => Ok(()),
            Ok(Some(let_in)) => {
                let_in.deliver(stream);
                Ok(())
            }
            Err(failure) => Err(FailedHandshake { failure, stream: Some(stream) }),
        }
    }

    /// Welcomes a caller that is allowed in, and returns what is needed to serve it further.
    async fn welcome(
        &self,
        stream: &mut BoxedStream,
        hello: &Hello,
        shown: Option<&ShownCertificate>,
    ) -> Result<Option<AdmittedPeer<'_>>, HandshakeError> {
        let caller = hello.caller;
        let way = self.host.way(hello, shown).inspect_err(|refusal| {
            if let (RefusalCode::NoCluster | RefusalCode::OtherCluster, Some(called)) =
                (refusal.code(), hello.to)
            {
                self.stray_calls.send_replace(Some(StrayCall { caller, called }));
            }
        });
        let (version, way) = way.map_err(HandshakeError::Refused)?;
        match way {
            Destination::Through(node, purpose) => {
                let let_in = node.let_in(caller, purpose).await.map_err(HandshakeError::Refused)?;
                let welcome = HandshakeWelcome { version, place: Some(node.me.into()), member: None };
                handshake::write(stream, &HandshakeAnswer::Welcome(welcome))
                    .await
                    .map_err(HandshakeError::Broken)?;
                Ok(Some(let_in))
            }
            Destination::Identity => {
                let (place, member) = self.host.card();
                let welcome = HandshakeWelcome { version, place, member: Some(member) };
                handshake::write(stream, &HandshakeAnswer::Welcome(welcome))
                    .await
                    .map_err(HandshakeError::Broken)?;
                match handshake::read(stream).await {
                    Ok(invitation) => {
                        self.host.invited(caller, invitation).map(Some).map_err(HandshakeError::Refused)
                    }
                    // It only wanted to know who is here.
                    Err(Unreadable::Ended(_)) => Ok(None),
                    Err(unreadable) => Err(HandshakeError::Unreadable(unreadable)),
                }
            }
        }
    }
}
