//! An S3 server in this process, and a client for it: `s3s-fs` over a temporary directory, behind a front that injects faults.
//!
//! The server checks a condition and writes in two steps, which a store has to do in one. So the front passes it one
//! request at a time.

use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector as TcpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo};
use kunci_harness::tempdir;
use object_store::aws::AmazonS3Builder;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use object_store::{ClientOptions, ObjectStore};
use s3s::auth::SimpleAuth;
use s3s::service::{S3Service, S3ServiceBuilder};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::task::AbortHandle;

const BUCKET: &str = "bucket";
const KEY: &str = "key";
const SECRET: &str = "secret";

/// The faults of the front.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Faults {
    /// A header that the front removes.
    pub(crate) ignores: Option<&'static str>,
    /// This many writes succeed and are answered with 500.
    pub(crate) loses_answers_of_puts: u32,
    /// Whether the front refuses deletions, and writes without a condition, as the manual's bucket policy does.
    pub(crate) has_policy: bool,
    /// A header that makes the front answer 412, whatever the header says.
    pub(crate) refuses: Option<&'static str>,
}

struct FaultyS3 {
    s3: Mutex<S3Service>,
    faults: Faults,
    puts: AtomicU32,
    lost: AtomicU32,
    /// A test locks this to delay the injected 500 responses.
    late: Mutex<()>,
}

/// A running server; it ends when it is dropped.
pub(crate) struct S3Server {
    at: SocketAddr,
    front: Arc<FaultyS3>,
    serving: AbortHandle,
    _directory: TempDir,
}

impl S3Server {
    pub(crate) async fn start(faults: Faults) -> Self {
        let directory = tempdir();
        std::fs::create_dir(directory.path().join(BUCKET)).unwrap();
        let mut builder = S3ServiceBuilder::new(s3s_fs::FileSystem::new(directory.path()).unwrap());
        // A signature covers the headers, so signatures aren't checked when the front removes a header.
        if faults.ignores.is_none() {
            builder.set_auth(SimpleAuth::from_single(KEY, SECRET));
        }
        let front = Arc::new(FaultyS3 {
            s3: Mutex::new(builder.build()),
            faults,
            puts: AtomicU32::new(0),
            lost: AtomicU32::new(0),
            late: Mutex::default(),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        let serving = tokio::spawn(serve(listener, Arc::clone(&front))).abort_handle();
        Self { at, front, serving, _directory: directory }
    }

    /// An `ObjectStore` client for this server, as an application would have.
    pub(crate) fn store(&self) -> Arc<dyn ObjectStore> {
        let builder = AmazonS3Builder::new()
            .with_endpoint(format!("http://{}", self.at))
            .with_allow_http(true)
            .with_region("eu-central-1")
            .with_bucket_name(BUCKET)
            .with_access_key_id(KEY)
            .with_secret_access_key(SECRET)
            .with_skip_signature(self.front.faults.ignores.is_some())
            .with_http_connector(Connector);
        Arc::new(builder.build().unwrap())
    }

    /// Holds back the answers of 500 until the result is dropped.
    pub(crate) async fn hold_lost_answers(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.front.late.lock().await
    }

    /// How many writes have arrived so far.
    pub(crate) fn puts(&self) -> u32 {
        self.front.puts.load(Ordering::Relaxed)
    }

    /// How many answers were lost so far.
    pub(crate) fn lost_answers(&self) -> u32 {
        self.front.lost.load(Ordering::Relaxed)
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

async fn serve(listener: TcpListener, front: Arc<FaultyS3>) {
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(talk(stream, Arc::clone(&front)));
    }
}

async fn talk(stream: TcpStream, front: Arc<FaultyS3>) {
    let service = service_fn(move |request| pass(Arc::clone(&front), request));
    drop(hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await);
}

async fn pass(
    front: Arc<FaultyS3>,
    mut request: Request<Incoming>,
) -> Result<Response<s3s::Body>, s3s::HttpError> {
    if let Some(header) = front.faults.ignores {
        request.headers_mut().remove(header);
    }
    let is_put = *request.method() == Method::PUT;
    front.puts.fetch_add(is_put.into(), Ordering::Relaxed);
    let has = |header: &str| request.headers().contains_key(header);
    let is_unconditional = is_put && !has("if-match") && !has("if-none-match");
    if front.faults.has_policy
        && (is_unconditional || ![Method::GET, Method::HEAD, Method::PUT].contains(request.method()))
    {
        return Ok(empty(StatusCode::FORBIDDEN));
    }
    if front.faults.refuses.is_some_and(has) {
        return Ok(empty(StatusCode::PRECONDITION_FAILED));
    }
    let answer = front.s3.lock().await.call(request.map(s3s::Body::from)).await?;
    let loses = front.faults.loses_answers_of_puts;
    if is_put && answer.status().is_success() && front.lost.load(Ordering::Relaxed) < loses {
        front.lost.fetch_add(1, Ordering::Relaxed);
        drop(front.late.lock().await);
        return Ok(empty(StatusCode::INTERNAL_SERVER_ERROR));
    }
    Ok(answer)
}

fn empty(status: StatusCode) -> Response<s3s::Body> {
    let mut response = Response::new(s3s::Body::from(String::new()));
    *response.status_mut() = status;
    response
}

/// The HTTP client that the rest of this project uses, in place of the one that `object_store` would bring.
#[derive(Debug)]
struct Connector;

#[derive(Debug)]
struct Calls(Client<TcpConnector, HttpRequestBody>);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Calls(Client::builder(TokioExecutor::new()).build_http())))
    }
}

impl HttpService for Calls {
    fn call<'s, 'f>(
        &'s self,
        request: HttpRequest,
    ) -> Pin<Box<dyn Future<Output = Result<HttpResponse, HttpError>> + Send + 'f>>
    where
        's: 'f,
        Self: 'f,
    {
        Box::pin(async move {
            let failed = |error| HttpError::new(HttpErrorKind::Request, error);
            let (parts, body) = self.0.request(request).await.map_err(failed)?.into_parts();
            let bytes = body.collect().await.map_err(|error| HttpError::new(HttpErrorKind::Decode, error))?;
            let body = Full::new(bytes.to_bytes()).map_err(|never| match never {});
            Ok(HttpResponse::from_parts(parts, HttpResponseBody::new(body)))
        })
    }
}
