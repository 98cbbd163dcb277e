//! A gRPC client for tests, both of kunci's etcd protocol and of a real etcd.

use futures::channel::mpsc;
use futures::{Stream, stream};
use http::uri::PathAndQuery;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::body::Body;
use tonic::{Request, Status, Streaming};

/// One connection, and the metadata of its calls.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) sender: SendRequest<Body>,
    metadata: Vec<(&'static str, String)>,
}

impl Client {
    pub(crate) async fn over(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Self {
        let mut builder = Builder::new(TokioExecutor::new());
        builder.initial_stream_window_size(64 << 10).initial_max_send_streams(None);
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await.unwrap();
        hyper::rt::Executor::execute(&TokioExecutor::new(), connection);
        Self { sender, metadata: Vec::new() }
    }

    pub(crate) fn with(&self, name: &'static str, value: &str) -> Self {
        Self { metadata: vec![(name, value.to_owned())], ..self.clone() }
    }

    /// Calls a method, named as in `KV/Put`. The call is made while the future is polled, and cancelled when it is dropped.
    pub(crate) fn call<Q: Message + 'static, A: Message + Default + 'static>(
        &self,
        method: &str,
        request: Q,
    ) -> impl Future<Output = Result<A, Status>> + use<Q, A> {
        let answers = self.begin(method, stream::iter([request]));
        async { Ok(answers.await?.message().await?.unwrap()) }
    }

    /// Begins a call with a stream in both directions.
    pub(crate) async fn open<Q: Message + 'static, A: Message + Default + 'static>(
        &self,
        method: &str,
        first: Q,
    ) -> Result<(mpsc::UnboundedSender<Q>, Streaming<A>), Status> {
        let (requests, sent) = mpsc::unbounded();
        requests.unbounded_send(first).unwrap();
        Ok((requests, self.begin(method, sent).await?))
    }

    pub(crate) fn begin<S, A>(
        &self,
        method: &str,
        requests: S,
    ) -> impl Future<Output = Result<Streaming<A>, Status>> + use<S, A>
    where
        S: Stream<Item: Message + 'static> + Send + 'static,
        A: Message + Default + 'static,
    {
        let package = match method.split_once('/').unwrap().0 {
            "Lock" => "v3lockpb",
            "Election" => "v3electionpb",
            _ => "etcdserverpb",
        };
        let path = PathAndQuery::try_from(format!("/{package}.{method}")).unwrap();
        let mut request = Request::new(requests);
        for (name, value) in &self.metadata {
            request.metadata_mut().insert(*name, value.parse().unwrap());
        }
        let mut sender = self.sender.clone();
        let service = tower::service_fn(move |request| sender.send_request(request));
        let mut grpc = tonic::client::Grpc::with_origin(service, "http://localhost".parse().unwrap());
        async move { Ok(grpc.streaming(request, path, tonic_prost::ProstCodec::default()).await?.into_inner()) }
    }
}
