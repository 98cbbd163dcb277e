// A real node for the examples in the documentation and for tests, which include this file: `node::run(async |address| ..)`.
#[allow(dead_code, reason = "an example calls only one of the two")]
mod node {
    use kunci_replica::{Member, PeerEndpoint, PeerSecurity, Replica, ReplicaConfig};
    use kunci_server::http::{HttpServer, HttpLimits};
    use kunci_server::native::{NativeServer, NativeLimits};
    use kunci_server::service::Service;

    type Done = Result<(), Box<dyn std::error::Error>>;

    /// Runs an example against a node of its own.
    pub(crate) fn run(example: impl AsyncFnOnce(String) -> Done) {
        runtime().block_on(async {
            let (address, _data) = start().await;
            example(address).await.unwrap();
        });
    }

    /// The same for an example that isn't async.
    pub(crate) fn run_beside(example: impl FnOnce(String) -> Done) {
        let runtime = runtime();
        let (address, _data) = runtime.block_on(start());
        example(address).unwrap();
    }

    fn runtime() -> tokio::runtime::Runtime {
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()
    }

    pub(crate) async fn start() -> (String, tempfile::TempDir) {
        let listener = kunci_process::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let address = listener.address().to_string();
        let peers = kunci_process::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let me = Member { address: address.clone(), peer: peers.address().to_string(), ..Member::default() };
        let http = HttpServer::new(HttpLimits::default(), me.clone(), kunci_types::ReplicationMode::Quorum);
        let native = NativeServer::new(NativeLimits::default(), me.clone(), kunci_types::ReplicationMode::Quorum);
        let stop = tokio_util::sync::CancellationToken::new();
        tokio::spawn(kunci_server::clients::serve(listener, None, Default::default(), http.clone(), native.clone(), stop));
        let peers = PeerEndpoint::new(peers, PeerSecurity::Plain);
        let data = kunci_harness::tempdir();
        let replica = Replica::form(ReplicaConfig::new(data.path(), me), peers, None).await.unwrap();
        assert!(replica.serving(kunci_harness::HANG).await);
        http.enter(Service::new(replica.clone()));
        native.enter(Service::new(replica));
        (address, data)
    }
}
