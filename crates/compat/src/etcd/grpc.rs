//! Serves one gRPC call as an HTTP request and response. It limits the request, and counts the bytes buffered for the client.

use crate::etcd::call::{EtcdCall, Messages};
use crate::etcd::method::{Carrier, EtcdMessage, EtcdMethod};
use crate::etcd::peer::{CALL_BYTES, EtcdPeer, HeldBytes};
use crate::etcd::refusal::{self, TOO_LARGE};
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, BodyStream, StreamBody};
use std::sync::Arc;
use std::time::Duration;
use tonic::body::Body;
use tonic::codec::{BufferSettings, EncodeBody, SingleMessageCompressionOverride};
use tonic::{Code, Status, Streaming};
use tonic_prost::{ProstDecoder, ProstEncoder};

/// The most bytes of a request. The largest transaction has about 340 KiB.
pub(crate) const REQUEST_BYTES_MAX: usize = 512 << 10;
/// The most bytes of one message on a stream, which names at most one range.
const STREAMED_BYTES_MAX: usize = 4 << 10;
/// How long a client may take to send a request that isn't a stream.
const REQUEST_WITHIN: Duration = Duration::from_secs(10);
/// Metadata of this size is part of what a call takes.
const USUAL_HEAD_BYTES: usize = 1 << 10;
/// A smaller answer is never refused: its call has left room for it.
const SMALL_ANSWER_BYTES: usize = CALL_BYTES;
const GRPC: &str = "application/grpc";

/// Serves one call.
pub(crate) async fn serve(call: EtcdCall, request: Request<Body>) -> Response<Body> {
    let (head, body) = request.into_parts();
    if !head.headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(GRPC.as_bytes())) {
        let text = "kunci: HTTP/2 is served for gRPC only: use HTTP/1.1; see docs/etcd.md\n";
        let mut response = Response::new(Body::new(text.to_owned()));
        *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
        return response;
    }
    let served = async {
        if head.headers.get("grpc-encoding").is_some_and(|encoding| encoding != "identity") {
            return Err(refusal::not_served("the request is compressed: turn compression off in the client"));
        }
        let method = EtcdMethod::of_grpc(head.uri.path())?;
        let _held = HeldBytes::new(call.peer.clone(), bytes_of_call(method, &head))?;
        let answer = method.serve(&call, GrpcRequest { body, peer: call.peer.clone() }).await?;
        if let GrpcAnswer::One(_, bytes @ SMALL_ANSWER_BYTES..) = answer
            && let Err(status) = HeldBytes::new(call.peer.clone(), bytes)
        {
            return Err(if method == EtcdMethod::Range { status } else { dropped(&status) });
        }
        Ok(answer)
    };
    let body = match served.await {
        Ok(GrpcAnswer::Stream(body)) => counted(body, call.peer, false),
        // The whole response counts as buffered from now on, even while flow control keeps it from being sent.
        Ok(GrpcAnswer::One(body, _)) => match counted(body, call.peer, true).collect().await {
            Ok(whole) => Body::new(whole),
            Err(status) => return status.into_http(),
        },
        Err(status) => {
            call.peer.pace(status.message()).await;
            return status.into_http();
        }
    };
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(GRPC));
    response
}

/// The error for a call that may have changed something, and for whose answer the node has no memory.
fn dropped(why: &Status) -> Status {
    Status::unknown(format!("{}; the call was carried out, but its response was dropped", why.message()))
}

/// What a call takes until it is answered. A call that waits or streams is counted when it begins to.
fn bytes_of_call(method: EtcdMethod, head: &Parts) -> usize {
    use EtcdMethod::{Campaign, KeepAlive, Lock, Observe, Watch};
    let metadata: usize = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    let is_lasting = matches!(method, Campaign | KeepAlive | Lock | Observe | Watch);
    metadata.saturating_sub(USUAL_HEAD_BYTES) + if is_lasting { 0 } else { CALL_BYTES }
}

/// Bytes of an answer that the connection hasn't sent yet.
struct UnsentBytes {
    bytes: Bytes,
    _held: HeldBytes,
}

impl AsRef<[u8]> for UnsentBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn counted(body: Body, peer: Arc<EtcdPeer>, had_room: bool) -> Body {
    Body::new(body.map_frame(move |frame| {
        frame.map_data(|bytes| {
            let held = HeldBytes::of_answer(peer.clone(), bytes.len(), had_room);
            Bytes::from_owner(UnsentBytes { bytes, _held: held })
        })
    }))
}

struct GrpcRequest {
    body: Body,
    peer: Arc<EtcdPeer>,
}

enum GrpcAnswer {
    /// With the size of its message.
    One(Body, usize),
    Stream(Body),
}

impl Carrier for GrpcRequest {
    type Response = GrpcAnswer;

    fn one<Q: EtcdMessage>(self) -> impl Future<Output = Result<Q, Status>> + Send {
        let only = async move {
            let mut held = HeldBytes::new(self.peer, CALL_BYTES)?;
            let frames = BodyStream::new(self.body).map(move |frame| {
                let frame = frame?;
                held.add(frame.data_ref().map_or(0, Bytes::len)).map(|()| frame)
            });
            let mut messages = decoded(Body::new(StreamBody::new(frames)), REQUEST_BYTES_MAX);
            let first = messages.try_next().await?;
            match (first, messages.try_next().await?) {
                (Some(only), None) => Ok(only),
                _ => Err(refusal::invalid("the request has no message or several: expected one")),
            }
        };
        kunci_process::timeout(REQUEST_WITHIN, only).map(|read| {
            read.unwrap_or_else(|_| {
                let what =
                    format_args!("the request didn't arrive within {REQUEST_WITHIN:?}: send it at once");
                Err(refusal::own(Code::DeadlineExceeded, what))
            })
        })
    }

    fn many<Q: EtcdMessage>(self) -> Messages<Q> {
        decoded(self.body, STREAMED_BYTES_MAX)
    }

    fn answer<A: EtcdMessage>(answer: A) -> GrpcAnswer {
        let bytes = answer.encoded_len();
        GrpcAnswer::One(encoded(stream::iter([Ok(answer)]).boxed()), bytes)
    }

    fn answers<A: EtcdMessage>(answers: Messages<A>) -> GrpcAnswer {
        GrpcAnswer::Stream(encoded(answers))
    }
}

/// Small buffers, because nearly all messages are small, and a connection may have thousands of calls.
fn buffers() -> BufferSettings {
    BufferSettings::new(512, 16 << 10)
}

fn decoded<Q: EtcdMessage>(body: Body, bytes_max: usize) -> Messages<Q> {
    let messages = Streaming::new_request(ProstDecoder::new(buffers()), body, None, Some(bytes_max));
    messages
        .map_err(|status| if status.code() == Code::OutOfRange { TOO_LARGE.into() } else { status })
        .boxed()
}

fn encoded<A: EtcdMessage>(answers: Messages<A>) -> Body {
    let compression = SingleMessageCompressionOverride::default();
    Body::new(EncodeBody::new_server(ProstEncoder::new(buffers()), answers, None, compression, None))
}
