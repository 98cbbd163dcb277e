//! The calls that most tests make.

use crate::etcd_protocol::client::Client;
use kunci_compat::etcd::wire::{
    HeaderResponse, Kv, LeaseGrantRequest, LeaseResponse, LockResponse, PutRequest, PutResponse,
    QueueRequest, RangeRequest, RangeResponse, SortOrder, SortTarget, UnlockRequest,
};
use kunci_harness::finished;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tonic::Status;

/// The flag with which a node serves this protocol.
pub(crate) const PROTOCOLS: &str = "--protocols http,native,etcd";

/// The range of all keys that begin with `name/`.
pub(crate) fn under(name: &str) -> RangeRequest {
    RangeRequest {
        key: format!("{name}/").into(),
        range_end: format!("{name}0").into(),
        ..RangeRequest::default()
    }
}

impl Client {
    pub(crate) async fn to(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        Self::over(stream).await
    }

    pub(crate) async fn grant(&self, ttl: i64) -> Result<i64, Status> {
        let granted = self.call("Lease/LeaseGrant", LeaseGrantRequest { ttl, id: 0 }).await;
        granted.map(|granted: LeaseResponse| granted.id)
    }

    pub(crate) async fn put(&self, key: &str, lease: i64) -> Result<PutResponse, Status> {
        self.call("KV/Put", PutRequest { key: key.into(), lease, ..PutRequest::default() }).await
    }

    pub(crate) fn lock(&self, name: &str, lease: i64) -> JoinHandle<Result<LockResponse, Status>> {
        tokio::spawn(finished(
            self.call("Lock/Lock", QueueRequest { name: name.into(), lease, value: vec![] }),
        ))
    }

    pub(crate) async fn locked(&self, name: &str, lease: i64) -> Vec<u8> {
        self.lock(name, lease).await.unwrap().unwrap().key
    }

    pub(crate) async fn unlock(&self, key: &[u8]) -> Result<HeaderResponse, Status> {
        self.call("Lock/Unlock", UnlockRequest { key: key.into() }).await
    }

    /// Waits until a queue has so many keys, and gives them in its order.
    pub(crate) async fn queue(&self, name: &str, length: usize) -> Vec<Kv> {
        let (sort_target, sort_order) = (SortTarget::Create as i32, SortOrder::Ascend as i32);
        let request = RangeRequest { sort_target, sort_order, ..under(name) };
        finished(async {
            loop {
                match self.call::<_, RangeResponse>("KV/Range", request.clone()).await {
                    Ok(found) if found.kvs.len() == length => return found.kvs,
                    _ => tokio::time::sleep(Duration::from_millis(20)).await,
                }
            }
        })
        .await
    }
}
