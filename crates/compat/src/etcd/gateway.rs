//! etcd's JSON gateway: the same methods by `POST`, with a stream as one JSON value on each line.
//!
//! The node's HTTP server handles the connection, and checks the host and origin of each request.

use crate::etcd::call::{EtcdCall, Messages};
use crate::etcd::cluster::ETCD_VERSION;
use crate::etcd::grpc::REQUEST_BYTES_MAX;
use crate::etcd::method::{Carrier, EtcdMessage, EtcdMethod};
use crate::etcd::refusal::{self, TOO_LARGE};
use bytes::{Buf as _, Bytes};
use futures::future::ready;
use futures::{StreamExt as _, stream};
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body::Frame;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use serde_json::{Value, json};
use std::convert::Infallible;
use tonic::{Code, Status};

const VERSION_PATH: &str = "/version";

type GatewayBody = UnsyncBoxBody<Bytes, Infallible>;

/// Whether a path belongs to etcd's JSON gateway. Unsupported paths among these get an error in etcd's format.
pub fn is_gateway_path(path: &str) -> bool {
    path == VERSION_PATH || path.starts_with("/v3/")
}

/// The largest body that the gateway takes.
pub const GATEWAY_BYTES_MAX: usize = REQUEST_BYTES_MAX;

/// The answer to a larger body.
pub fn gateway_too_large() -> Response<UnsyncBoxBody<Bytes, Infallible>> {
    refused(&TOO_LARGE.into())
}

fn refused(status: &Status) -> Response<GatewayBody> {
    response(http_status(status.code()), whole(&error(status)))
}

/// Serves one request.
pub(crate) async fn serve(call: EtcdCall, request: Request<Bytes>) -> Response<GatewayBody> {
    let (head, body) = request.into_parts();
    let is_version = head.uri.path() == VERSION_PATH;
    let (method, word) = if is_version { (Method::GET, "GET") } else { (Method::POST, "POST") };
    if head.method != method {
        let status = refusal::not_served(format_args!("this path doesn't have this method: use {word}"));
        let mut response = response(StatusCode::METHOD_NOT_ALLOWED, whole(&error(&status)));
        response.headers_mut().insert(ALLOW, HeaderValue::from_static(word));
        return response;
    }
    if is_version {
        return response(
            StatusCode::OK,
            whole(&json!({"etcdserver": ETCD_VERSION, "etcdcluster": ETCD_VERSION})),
        );
    }
    let served = async {
        if body.len() > REQUEST_BYTES_MAX {
            return Err(TOO_LARGE.into());
        }
        EtcdMethod::of_gateway(head.uri.path())?.serve(&call, GatewayRequest(body)).await
    };
    match served.await {
        Ok(GatewayAnswer::One(json)) => response(StatusCode::OK, whole(&json)),
        // As in etcd, the headers wait for the first message, so that an error gets its own HTTP status.
        // A stream without messages is polled again after its end, which only a fused one allows.
        Ok(GatewayAnswer::Stream(answers)) => match answers.fuse().into_future().await {
            (Some(Err(status)), _) => refused(&status),
            (first, rest) => {
                let lines = stream::iter(first).chain(rest).map(|answer| Ok(Frame::data(line(answer))));
                response(StatusCode::OK, StreamBody::new(lines).boxed_unsync())
            }
        },
        Err(status) => {
            call.peer.pace(status.message()).await;
            refused(&status)
        }
    }
}

struct GatewayRequest(Bytes);

enum GatewayAnswer {
    One(Value),
    Stream(Messages<Value>),
}

impl Carrier for GatewayRequest {
    type Response = GatewayAnswer;

    fn one<Q: EtcdMessage>(self) -> impl Future<Output = Result<Q, Status>> + Send {
        let is_empty = self.0.trim_ascii().is_empty();
        ready(if is_empty { Ok(Q::default()) } else { message(serde_json::from_slice(&self.0)) })
    }

    fn many<Q: EtcdMessage>(self) -> Messages<Q> {
        stream::iter(serde_json::Deserializer::from_reader(self.0.reader()).into_iter().map(message)).boxed()
    }

    fn answer<A: EtcdMessage>(answer: A) -> GatewayAnswer {
        GatewayAnswer::One(answer.write(&[]))
    }

    fn answers<A: EtcdMessage>(answers: Messages<A>) -> GatewayAnswer {
        GatewayAnswer::Stream(answers.map(|answer| Ok(answer?.write(&[]))).boxed())
    }
}

fn message<Q: EtcdMessage>(json: serde_json::Result<Value>) -> Result<Q, Status> {
    let json = json.map_err(|fault| refusal::invalid(format_args!("the body isn't JSON: {fault}")))?;
    Q::read(&json, &[]).map_err(refusal::invalid)
}

/// One message of a stream. Clients take each chunk of the body for one message.
fn line(answer: Result<Value, Status>) -> Bytes {
    let json = match answer {
        Ok(result) => json!({"result": result}),
        Err(status) => {
            let http = http_status(status.code());
            json!({"error": {
                "grpc_code": status.code() as i32,
                "http_code": http.as_u16(),
                "message": status.message(),
                "http_status": http.canonical_reason(),
            }})
        }
    };
    format!("{json}\n").into()
}

fn error(status: &Status) -> Value {
    json!({"error": status.message(), "code": status.code() as i32, "message": status.message()})
}

fn whole(json: &Value) -> GatewayBody {
    Full::from(json.to_string()).boxed_unsync()
}

fn response(status: StatusCode, body: GatewayBody) -> Response<GatewayBody> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// The status that etcd 3.4 gives a code.
fn http_status(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::FailedPrecondition => StatusCode::PRECONDITION_FAILED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
