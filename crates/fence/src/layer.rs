//! The fence inside a Rust service: a layer for axum and other tower services that refuses requests with outdated fencing tokens.
//!
//! The module `passage` decides which requests may run, for both this layer and the proxy. A running request holds a
//! pass, and requests with a newer token wait until it is given up.

use crate::claim::{Claim, Problem, is_safe, log};
use crate::gate::{AdmitError, Rejected};
use crate::passage::{AnyGate, Pass, PassError, PassageTimes, Passages};
use bytes::Bytes;
use http::{Request, Response};
use http_body::{Body, Frame, SizeHint};
use http_body_util::Full;
use pin_project_lite::pin_project;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::sleep;
use tower_layer::Layer;
use tower_service::Service;

/// How long a newer request waits for older ones by default.
const DRAIN: Duration = Duration::from_secs(30);
/// How long the rest of a response may take once a newer request waits, so that a slow reader doesn't block it.
const SENT_WITHIN: Duration = Duration::from_secs(10);

/// A tower layer that requires `X-Kunci-Resource` and `X-Kunci-Token` on every request but GET, HEAD, OPTIONS and
/// TRACE. It refuses stale tokens, and makes a newer request wait until every older one for the same resource has
/// ended. The handler finds the [`Claim`] in the request's extensions.
///
/// A request has ended once its response's body is sent or dropped. A handler runs to its end even if its client goes
/// away, since a write that it has begun could otherwise land late. Once a newer request waits, what is left of the body has 10 s,
/// and is cut off then. A handler has no limit here: one that waits for a slow client's body needs a timeout layer
/// inside of this one. Work that a handler passes to another task or thread isn't observed: let the handler await it.
///
/// With several instances of a service each layer knows only its own requests: then let the store compare tokens too.
///
/// # Example
/// ```
/// use axum::{Router, routing::put};
/// use kunci_fence::FileGate;
/// use kunci_fence::layer::FenceLayer;
///
/// # let directory = kunci_harness::tempdir();
/// # let directory = directory.path();
/// let fence = FenceLayer::new(FileGate::open(directory).unwrap());
/// let app: Router = Router::new().route("/orders/{id}", put(async || "written")).layer(fence);
/// ```
#[derive(Clone)]
pub struct FenceLayer {
    passages: Passages,
    on_rejected: OnRejected,
}

/// The error of a body that was cut off.
type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The callback for each rejection.
type OnRejected = Option<Arc<dyn Fn(&Rejected) + Send + Sync>>;

impl FenceLayer {
    /// A fence with this gate. A newer request waits at most 30 s for older ones.
    pub fn new(gate: impl Into<AnyGate>) -> Self {
        Self::draining_within(gate, DRAIN)
    }

    /// As [`FenceLayer::new`]; a newer request waits at most this long for older ones, then it is refused with 503.
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::Gate;
    /// # use kunci_fence::layer::FenceLayer;
    /// let fence = FenceLayer::draining_within(Gate::default(), std::time::Duration::from_secs(5));
    /// assert_eq!(fence.passages().waiting(), 0);
    /// ```
    pub fn draining_within(gate: impl Into<AnyGate>, drain: Duration) -> Self {
        // The end of each handler is observed, so newer requests needn't wait any longer than that.
        let times = PassageTimes { drain, settle: Duration::ZERO };
        Self { passages: Passages::new(gate, times), on_rejected: None }
    }

    /// Calls this for each late request that is refused, besides writing a log line: to count it, or to report it with
    /// `kunci_fence::report`. It must not block.
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::Gate;
    /// # use kunci_fence::layer::FenceLayer;
    /// let fence = FenceLayer::new(Gate::default()).on_rejected(|late| eprintln!("{late}"));
    /// ```
    #[must_use]
    pub fn on_rejected(mut self, callback: impl Fn(&Rejected) + Send + Sync + 'static) -> Self {
        self.on_rejected = Some(Arc::new(callback));
        self
    }

    /// The layer's [`Passages`], for metrics.
    pub fn passages(&self) -> &Passages {
        &self.passages
    }
}

impl<S> Layer<S> for FenceLayer {
    type Service = Fenced<S>;

    fn layer(&self, inner: S) -> Fenced<S> {
        Fenced { inner, fence: self.clone() }
    }
}

/// A service behind a [`FenceLayer`].
#[derive(Clone)]
pub struct Fenced<S> {
    inner: S,
    fence: FenceLayer,
}

impl<S, Q, B> Service<Request<Q>> for Fenced<S>
where
    S: Service<Request<Q>, Response = Response<B>> + Clone + Send + 'static,
    S::Future: Send,
    Q: Send + 'static,
{
    type Response = Response<FencedBody<B>>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Q>) -> Self::Future {
        // Call the service that `poll_ready` was called on, and keep the clone, which may not be ready.
        let next = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, next);
        let fence = self.fence.clone();
        Box::pin(async move {
            if is_safe(request.method()) {
                return Ok(inner.call(request).await?.map(|inner| FencedBody::of_service(inner, None)));
            }
            match fence.admitted(request.headers()).await {
                Ok((claim, pass)) => {
                    request.extensions_mut().insert(claim);
                    let handler = inner.call(request);
                    let (response, pass) = Uncancelled(Some(Box::pin(async { (handler.await, pass) }))).await;
                    Ok(response?.map(|inner| FencedBody::of_service(inner, Some(Sending::new(pass)))))
                }
                Err(problem) => Ok(problem.response().map(FencedBody::of_fence)),
            }
        })
    }
}

impl FenceLayer {
    /// Waits until a request with these headers may run, or returns the error response.
    async fn admitted(&self, headers: &http::HeaderMap) -> Result<(Claim, Pass), Problem> {
        let claim = Claim::of(headers)?;
        match self.passages.enter(&claim.resource, claim.token).await {
            Ok(pass) => Ok((claim, pass)),
            Err(error) => {
                log(&error);
                if let (PassError::Gate(AdmitError::Rejected(rejected)), Some(callback)) =
                    (&error, &self.on_rejected)
                {
                    callback(rejected);
                }
                Err(Problem::from(&error))
            }
        }
    }
}

/// A future that goes on as a task of its own if it is dropped before its end.
struct Uncancelled<F: Future + Send + 'static>(Option<Pin<Box<F>>>);

impl<F: Future + Send> Future for Uncancelled<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        // It is taken out meanwhile, so that it doesn't go on after a panic.
        let Some(mut future) = self.0.take() else { return Poll::Pending };
        let polled = future.as_mut().poll(context);
        self.0 = polled.is_pending().then_some(future);
        polled
    }
}

impl<F: Future + Send> Drop for Uncancelled<F> {
    fn drop(&mut self) {
        if let (Some(future), Ok(runtime)) = (self.0.take(), Handle::try_current()) {
            runtime.spawn(async { drop(future.await) });
        }
    }
}

/// A response that was cut off, since its client was too slow and a newer request waited.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("cut off: a newer request waits, and the client doesn't read the response")]
struct Superseded;

/// The pass of a request whose response is being sent. If a newer request has waited for `SENT_WITHIN`, a separate task
/// drops the pass, since nothing polls the body while the client doesn't read.
#[derive(Debug)]
struct Sending {
    pass: Arc<Mutex<Option<Pass>>>,
    limit: AbortHandle,
}

impl Sending {
    fn new(pass: Pass) -> Self {
        let superseded = pass.superseded();
        let pass = Arc::new(Mutex::new(Some(pass)));
        let held = Arc::clone(&pass);
        let limit = tokio::spawn(async move {
            superseded.await;
            sleep(SENT_WITHIN).await;
            held.lock().unwrap_or_else(PoisonError::into_inner).take();
        });
        Self { pass, limit: limit.abort_handle() }
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.limit.abort();
        self.pass.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}

pin_project! {
    /// The body of a response; the request has ended when it is sent or dropped.
    #[derive(Debug)]
    pub struct FencedBody<B> {
        #[pin]
        of: BodySource<B>,
    }
}

pin_project! {
    #[derive(Debug)]
    #[project = BodySourceProjected]
    enum BodySource<B> {
        // The pass is held until the body ends.
        Service { #[pin] inner: B, sending: Option<Sending> },
        Fence { refusal: Full<Bytes> },
    }
}

impl<B> FencedBody<B> {
    fn of_service(inner: B, sending: Option<Sending>) -> Self {
        Self { of: BodySource::Service { inner, sending } }
    }

    fn of_fence(refusal: Full<Bytes>) -> Self {
        Self { of: BodySource::Fence { refusal } }
    }
}

impl<B: Body<Data = Bytes, Error: Into<BoxError>>> Body for FencedBody<B> {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        match self.project().of.project() {
            BodySourceProjected::Service { inner, sending } => {
                let frame = {
                    // The pass stays locked during the poll, so that the service does nothing for this request once the
                    // timeout task has dropped the pass.
                    let pass = sending.as_ref().map(|sending| sending.pass.lock());
                    let pass = pass.map(|pass| pass.unwrap_or_else(PoisonError::into_inner));
                    if pass.as_ref().is_some_and(|pass| pass.is_none()) {
                        return Poll::Ready(Some(Err(Superseded.into())));
                    }
                    ready!(inner.poll_frame(context))
                };
                if !matches!(frame, Some(Ok(_))) {
                    sending.take();
                }
                Poll::Ready(frame.map(|frame| frame.map_err(Into::into)))
            }
            BodySourceProjected::Fence { refusal } => {
                let frame = ready!(Pin::new(refusal).poll_frame(context));
                Poll::Ready(frame.map(|frame| frame.map_err(|never| match never {})))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.of {
            BodySource::Service { inner, .. } => inner.is_end_stream(),
            BodySource::Fence { refusal } => refusal.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.of {
            BodySource::Service { inner, .. } => inner.size_hint(),
            BodySource::Fence { refusal } => refusal.size_hint(),
        }
    }
}
