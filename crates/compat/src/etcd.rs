//! Serves kunci's keys and sessions to the lock clients of etcd, over gRPC and etcd's JSON gateway.
//!
//! `docs/etcd.md` lists what is served. This module translates the protocol and keeps the queues of etcd's lock and election
//! services. The node decides each request, including access.

mod authority;
mod call;
mod cluster;
mod connection;
mod creation_wait;
mod election;
mod follow;
mod gateway;
mod grpc;
pub(crate) mod import;
mod json;
mod kv;
mod large;
mod lease;
mod lock;
mod method;
mod names;
mod pace;
mod peer;
mod queue;
mod refusal;
#[cfg(test)]
mod tests;
mod txn;
mod watch;
pub mod wire;

pub use gateway::{GATEWAY_BYTES_MAX, gateway_too_large, is_gateway_path};
pub use queue::awaited_queue;

use crate::{ProtocolClient, ProtocolNode};
use bytes::Bytes;
use call::EtcdCall;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::combinators::UnsyncBoxBody;
use kunci_process::BoxedStream;
use pace::ErrorPace;
use peer::EtcdPeer;
use std::convert::Infallible;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Serves the etcd protocol for one node.
#[derive(Clone)]
pub struct EtcdServer {
    node: Arc<dyn ProtocolNode>,
    gateway_pace: Arc<ErrorPace>,
}

impl EtcdServer {
    /// Creates the etcd server of this node.
    pub fn new(node: Arc<dyn ProtocolNode>) -> Self {
        Self { node, gateway_pace: Arc::default() }
    }

    /// Serves one HTTP/2 connection, from its first byte to its end. After `stop` it lasts two seconds at most.
    pub fn serve(
        &self,
        stream: BoxedStream,
        client: ProtocolClient,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        let (node, peer) = (Arc::clone(&self.node), EtcdPeer::new(client, stop, Arc::default()));
        Box::pin(async move { connection::serve(&node, stream, &peer).await })
    }

    /// Answers one request of the JSON gateway. A waiter leaves its queue when this future is dropped.
    pub fn gateway(
        &self,
        request: Request<Bytes>,
        client: ProtocolClient,
    ) -> BoxFuture<'static, Response<UnsyncBoxBody<Bytes, Infallible>>> {
        Box::pin(gateway::serve(self.lone_call(&request, client), request))
    }

    /// Answers one gRPC call whose messages are all in the body, without a connection. The fuzz target enters here.
    pub async fn grpc(&self, request: Request<Bytes>, client: ProtocolClient) -> Response<tonic::body::Body> {
        let call = self.lone_call(&request, client);
        grpc::serve(call, request.map(|body| tonic::body::Body::new(http_body_util::Full::new(body)))).await
    }

    fn lone_call(&self, request: &Request<Bytes>, client: ProtocolClient) -> EtcdCall {
        let peer = EtcdPeer::new(client, CancellationToken::new(), self.gateway_pace.clone());
        EtcdCall::new(self.node.clone(), peer, request)
    }
}
