//! Access tokens and rights over the etcd protocol.

use crate::callers::{AS_ADMIN, form_with_callers};
use crate::etcd_protocol::calls::{PROTOCOLS, under};
use crate::etcd_protocol::client::Client;
use crate::helpers::AtNode as _;
use kunci_compat::etcd::wire::{
    AuthenticateRequest, AuthenticateResponse, EmptyMessage, HeaderResponse, LeaseName, RangeResponse,
    WatchCreateRequest, WatchRequest, WatchResponse,
};
use kunci_harness::{Cluster, finished};
use std::process::Command;
use tonic::Status;

async fn authenticate(client: &Client, password: &str) -> Result<Client, Status> {
    let request = AuthenticateRequest { password: password.to_owned() };
    let answer: AuthenticateResponse = client.call("Auth/Authenticate", request).await?;
    Ok(client.with("token", &answer.token))
}

fn watch(key: &str) -> WatchRequest {
    let create = WatchCreateRequest { key: key.into(), ..WatchCreateRequest::default() };
    WatchRequest { create_request: Some(create), ..WatchRequest::default() }
}

fn text<T: std::fmt::Debug>(answer: Result<T, Status>) -> String {
    answer.unwrap_err().message().to_owned()
}

#[tokio::test]
async fn each_call_needs_an_access_token_in_force_and_its_right() {
    let mut nodes = Cluster::of(1).flags(PROTOCOLS).unformed();
    let [one, two] = form_with_callers(&mut nodes);

    let nobody = Client::to(nodes.address(0)).await;
    assert_eq!(text(nobody.grant(600).await), "etcdserver: user name is empty");
    let status = nobody.call::<_, HeaderResponse>("Maintenance/Status", EmptyMessage {}).await;
    assert_eq!(text(status), "etcdserver: user name is empty");
    assert_eq!(text(nobody.with("token", "wrong").grant(600).await), "etcdserver: invalid auth token");
    let wrong = authenticate(&nobody, "wrong").await.map(drop);
    assert_eq!(text(wrong), "etcdserver: authentication failed, invalid user ID or password");

    let (first, second) = (authenticate(&nobody, &one).await.unwrap(), nobody.with("authorization", &two));
    let lease = first.grant(600).await.unwrap();
    let held = first.locked("jobs/a", lease).await;
    assert_eq!(text(first.lock("other", lease).await.unwrap()), "etcdserver: permission denied");
    assert_eq!(
        text(first.call::<_, RangeResponse>("KV/Range", under("other")).await),
        "etcdserver: permission denied"
    );
    assert_eq!(text(second.unlock(&held).await), "etcdserver: permission denied");
    let revoked = second.call::<_, HeaderResponse>("Lease/LeaseRevoke", LeaseName { id: lease }).await;
    assert_eq!(text(revoked), "etcdserver: requested lease not found");

    let gateway = |header: &str| {
        let url = format!("{}/v3/lease/leases", nodes.url(0));
        let output = Command::new("curl").args(["-s", "-d", "{}", "-H", header, &url]).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(gateway(&format!("Authorization: {one}")).contains(&lease.to_string()));
    assert!(gateway("Accept: */*").contains("etcdserver: user name is empty"));

    let (requests, mut answers) =
        second.open::<_, WatchResponse>("Watch/Watch", watch("other")).await.unwrap();
    let mut next = async || finished(answers.message()).await.unwrap().unwrap();
    assert_eq!(
        next().await.cancel_reason,
        "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
    );
    requests.unbounded_send(watch("jobs/b")).unwrap();
    assert!(!next().await.canceled);
    nodes.done(&format!("access caller remove two --end-leases --now {AS_ADMIN}"));
    assert!(next().await.canceled);
    assert_eq!(text(second.grant(600).await), "etcdserver: invalid auth token");
    assert!(!nodes.log(0).contains(&one));
}
