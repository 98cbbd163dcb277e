//! A node for the tests of when each protocol counts a grant as delivered. They run in virtual time.

use crate::service::{CallSource, Change, Changed, GrantedLease, Service};
use kunci_api::wire::{AcquireRequest, parse, resource};
use kunci_harness::eventually;
use kunci_harness::virtual_time::promptly;
use kunci_replica::Replica;
use tempfile::TempDir;

/// A cluster of one node, which takes an undelivered grant back after 200 ms.
pub(crate) struct DeliveryFixture {
    pub(crate) service: Service,
    replica: Replica,
    _data: TempDir,
}

impl DeliveryFixture {
    pub(crate) async fn start() -> Self {
        let data = kunci_harness::tempdir();
        let replica = kunci_harness::replica::serving(data.path()).await;
        let service = Service::new(replica.clone());
        let change = parse(br#"{"replaces":0,"policy":{"waiterGraceMs":200}}"#).unwrap();
        service.change_policy(&change, &CallSource::default()).await.unwrap();
        Self { service, replica, _data: data }
    }

    /// Acquires a free resource. The grant isn't delivered yet.
    pub(crate) async fn acquire(&self, name: &str) -> GrantedLease {
        let asked = parse::<AcquireRequest>(br#"{"clientId":"a"}"#).unwrap();
        let asked = asked.read(resource(name).unwrap()).unwrap();
        let granted = self.service.change(Change::Acquire(asked, None, None), &CallSource::default()).await;
        let Changed::Granted(lease) = granted else { panic!("not granted") };
        lease
    }

    pub(crate) async fn is_held(&self, name: &str) -> bool {
        let status = self.service.status(resource(name).unwrap(), &CallSource::default()).await;
        status.unwrap().body.status.held
    }

    /// Waits until the resource is free, and checks that its lease ended because the grant was abandoned.
    pub(crate) async fn until_abandoned(&self, name: &str) {
        promptly(eventually("the lease ends", async || !self.is_held(name).await)).await;
        let history = self.service.history(resource(name).unwrap(), &CallSource::default()).await;
        assert_eq!(history.unwrap().body.events.last().unwrap().kind, "abandoned");
    }

    pub(crate) async fn stop(self) {
        self.replica.stop().await;
    }
}
