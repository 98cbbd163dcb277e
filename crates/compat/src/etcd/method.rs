//! The table of the supported etcd methods, with their paths in gRPC and in the JSON gateway.

use crate::etcd::call::{EtcdCall, Messages};
use crate::etcd::json::GatewayJson;
use crate::etcd::refusal;
use crate::etcd::wire::EmptyMessage;
use futures::future::ready;
use kunci_types::Quoted;
use tonic::Status;

/// A message in both encodings.
pub(crate) trait EtcdMessage: prost::Message + GatewayJson + 'static {}
impl<T: prost::Message + GatewayJson + 'static> EtcdMessage for T {}

/// The request of one call, in one of the two encodings, and the way to answer it.
pub(crate) trait Carrier: Send + Sized {
    /// What the client is sent.
    type Response;

    /// Reads the only message of the request.
    fn one<Q: EtcdMessage>(self) -> impl Future<Output = Result<Q, Status>> + Send;
    /// Reads the messages of the request as they come.
    fn many<Q: EtcdMessage>(self) -> Messages<Q>;
    /// Answers with one message.
    fn answer<A: EtcdMessage>(answer: A) -> Self::Response;
    /// Answers with a stream.
    fn answers<A: EtcdMessage>(answers: Messages<A>) -> Self::Response;
}

macro_rules! methods {
    ($($name:ident = $grpc:literal, $($gateway:literal)|+;)+) => {
        /// A supported method.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum EtcdMethod { $($name),+ }

        impl EtcdMethod {
            /// Each method's paths.
            #[cfg(test)]
            pub(crate) const PATHS: &[(&str, &[&str])] = &[$(($grpc, &[$($gateway),+])),+];

            /// The method with this path in gRPC.
            pub(crate) fn of_grpc(path: &str) -> Result<Self, Status> {
                match path { $($grpc => Ok(Self::$name),)+ _ => Err(not_served(path)) }
            }

            /// The method with this path in the gateway.
            pub(crate) fn of_gateway(path: &str) -> Result<Self, Status> {
                match path { $($($gateway)|+ => Ok(Self::$name),)+ _ => Err(not_served(path)) }
            }
        }
    };
}

methods! {
    Range = "/etcdserverpb.KV/Range", "/v3/kv/range";
    Put = "/etcdserverpb.KV/Put", "/v3/kv/put";
    DeleteRange = "/etcdserverpb.KV/DeleteRange", "/v3/kv/deleterange";
    Txn = "/etcdserverpb.KV/Txn", "/v3/kv/txn";
    Watch = "/etcdserverpb.Watch/Watch", "/v3/watch";
    Grant = "/etcdserverpb.Lease/LeaseGrant", "/v3/lease/grant";
    Revoke = "/etcdserverpb.Lease/LeaseRevoke", "/v3/lease/revoke" | "/v3/kv/lease/revoke";
    KeepAlive = "/etcdserverpb.Lease/LeaseKeepAlive", "/v3/lease/keepalive";
    TimeToLive = "/etcdserverpb.Lease/LeaseTimeToLive", "/v3/lease/timetolive" | "/v3/kv/lease/timetolive";
    Leases = "/etcdserverpb.Lease/LeaseLeases", "/v3/lease/leases" | "/v3/kv/lease/leases";
    Lock = "/v3lockpb.Lock/Lock", "/v3/lock/lock";
    Unlock = "/v3lockpb.Lock/Unlock", "/v3/lock/unlock";
    Campaign = "/v3electionpb.Election/Campaign", "/v3/election/campaign";
    Proclaim = "/v3electionpb.Election/Proclaim", "/v3/election/proclaim";
    Leader = "/v3electionpb.Election/Leader", "/v3/election/leader";
    Observe = "/v3electionpb.Election/Observe", "/v3/election/observe";
    Resign = "/v3electionpb.Election/Resign", "/v3/election/resign";
    Alarm = "/etcdserverpb.Maintenance/Alarm", "/v3/maintenance/alarm";
    Status = "/etcdserverpb.Maintenance/Status", "/v3/maintenance/status";
    MemberList = "/etcdserverpb.Cluster/MemberList", "/v3/cluster/member/list";
    Authenticate = "/etcdserverpb.Auth/Authenticate", "/v3/auth/authenticate";
}

fn not_served(path: &str) -> Status {
    let path = path.get(..path.floor_char_boundary(80)).unwrap_or_default();
    refusal::not_served(format_args!(
        "{} isn't served: this is a lock service with etcd's leases, locks and elections, and it is operated with the \
         program kunci",
        Quoted(path)
    ))
}

impl EtcdMethod {
    /// Serves one call.
    pub(crate) async fn serve<C: Carrier>(self, call: &EtcdCall, request: C) -> Result<C::Response, Status> {
        Ok(match self {
            Self::Range => C::answer(call.range(request.one().await?).await?),
            Self::Put => C::answer(call.put(request.one().await?).await?),
            Self::DeleteRange => C::answer(call.delete_range(request.one().await?).await?),
            Self::Txn => C::answer(call.txn(request.one().await?).await?),
            Self::Watch => C::answers(call.lasting(call.watch(request.many()))?),
            Self::Grant => C::answer(call.lease_grant(request.one().await?).await?),
            Self::Revoke => C::answer(call.lease_revoke(request.one().await?).await?),
            Self::KeepAlive => C::answers(
                call.lasting_in(call.peer.keep_alive_stream()?, call.lease_keep_alive(request.many())),
            ),
            Self::TimeToLive => C::answer(call.lease_time_to_live(request.one().await?).await?),
            Self::Leases => C::answer(empty(request, call.lease_leases()).await?),
            Self::Lock => C::answer(call.lock(request.one().await?).await?),
            Self::Unlock => C::answer(call.unlock(request.one().await?).await?),
            Self::Campaign => C::answer(call.campaign(request.one().await?).await?),
            Self::Proclaim => C::answer(call.proclaim(request.one().await?).await?),
            Self::Leader => C::answer(call.leader(request.one().await?).await?),
            Self::Observe => C::answers(call.lasting(call.observe(&request.one().await?)?)?),
            Self::Resign => C::answer(call.resign(request.one().await?).await?),
            Self::Alarm => C::answer(call.alarm(&request.one().await?)?),
            Self::Status => C::answer(empty(request, ready(call.status())).await?),
            Self::MemberList => C::answer(empty(request, ready(call.member_list())).await?),
            Self::Authenticate => C::answer(call.authenticate(request.one().await?).await?),
        })
    }
}

/// Reads a request without fields to its end, and then answers.
async fn empty<A>(
    request: impl Carrier,
    answer: impl Future<Output = Result<A, Status>>,
) -> Result<A, Status> {
    request.one::<EmptyMessage>().await?;
    answer.await
}
