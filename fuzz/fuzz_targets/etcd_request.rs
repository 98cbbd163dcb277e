//! Fuzzes etcd calls, up to the request that they send to the node. The input's first line is the gRPC or JSON gateway path.
#![no_main]

use futures::future::{BoxFuture, ready};
use http::Request;
use http_body_util::BodyExt as _;
use kunci_api::wire::{Code, Problem};
use kunci_compat::etcd::{EtcdServer, is_gateway_path};
use kunci_compat::{ClusterFacts, KeyAnswer, KeyWatch, Keys, ProtocolClient, ProtocolNode, ProtocolResult};
use kunci_core::key::{KeyOperation, KeyRequest, KeySelection, KeyView, TRANSACTION_SIZE_MAX};
use kunci_types::{Owner, ResourceName, ResourceScope, Revision};
use libfuzzer_sys::fuzz_target;
use std::sync::{Arc, LazyLock};
use tokio::runtime::{Builder, Runtime};

/// Checks that a request is fit for the log, and refuses it.
struct Refusing;

fn refusal<T>() -> ProtocolResult<T> {
    Err(Box::new(Problem::new(Code::Forbidden, "")))
}

fn check(keys: &KeySelection) {
    match keys.scope() {
        ResourceScope::Resource(name) => drop(ResourceName::parse(name.as_str()).unwrap()),
        ResourceScope::Prefix(prefix) => drop(ResourceScope::prefix(&prefix).unwrap()),
    }
}

impl ProtocolNode for Refusing {
    fn keys_for(&self, _: &ProtocolClient, _: Option<&str>) -> Arc<dyn Keys> {
        Arc::new(Self)
    }

    fn leaderless(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }
}

impl Keys for Refusing {
    fn ask(&self, request: KeyRequest) -> BoxFuture<'_, ProtocolResult<KeyAnswer>> {
        if let KeyRequest::Transact(asked) = request {
            Owner::parse(asked.owner.as_str()).unwrap();
            assert!(asked.compares.len() + asked.then.len() + asked.otherwise.len() <= TRANSACTION_SIZE_MAX);
            for operation in asked.then.into_iter().chain(asked.otherwise) {
                check(&match operation {
                    KeyOperation::Range(range) => range.keys,
                    KeyOperation::Put(put) => KeySelection::One(put.name),
                    KeyOperation::Delete(keys) => keys,
                });
            }
        }
        Box::pin(ready(refusal()))
    }

    fn guess(&self, _: &ResourceName) -> Option<KeyView> {
        None
    }

    fn may_read(&self, _: &ResourceName) -> bool {
        true
    }

    fn watch(&self, keys: KeySelection, _: Option<Revision>) -> BoxFuture<'_, ProtocolResult<KeyWatch>> {
        check(&keys);
        Box::pin(ready(refusal()))
    }

    fn authenticate(&self) -> BoxFuture<'_, ProtocolResult<()>> {
        Box::pin(ready(refusal()))
    }

    fn cluster(&self) -> ProtocolResult<ClusterFacts> {
        refusal()
    }
}

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().enable_time().build().unwrap());

fuzz_target!(|bytes: &[u8]| {
    let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else { return };
    let request = Request::post(&bytes[..end]).header("content-type", "application/grpc");
    let Ok(request) = request.body(bytes[end + 1..].to_vec().into()) else { return };
    let server = EtcdServer::new(Arc::new(Refusing));
    RUNTIME.block_on(async {
        if is_gateway_path(request.uri().path()) {
            drop(server.gateway(request, ProtocolClient::default()).await.collect().await);
        } else {
            drop(server.grpc(request, ProtocolClient::default()).await.collect().await);
        }
    });
});
