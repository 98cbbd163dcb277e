//! ZooKeeper's protocol on whole nodes. Real clients run in `tests/programs/foreign/zookeeper`.

use crate::foreign::access::{close, put};
use crate::foreign::support::{WholeNode, protocols, token};
use kunci_harness::http_node::until;
use kunci_harness::{finished, virtual_time};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const PERSISTENT: i32 = 0;
const EPHEMERAL: i32 = 1;
const BAD_ARGUMENTS: i32 = -8;
const API_ERROR: i32 = -100;
const NO_NODE: i32 = -101;
const NO_AUTH: i32 = -102;

fn int(number: i32) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

fn text(bytes: impl AsRef<[u8]>) -> Vec<u8> {
    [&int(bytes.as_ref().len() as i32), bytes.as_ref()].concat()
}

fn create_with(path: &str, data_bytes: usize, permissions: i32, flags: i32) -> Vec<u8> {
    [
        int(1),
        text(path),
        text(vec![7; data_bytes]),
        int(1),
        int(permissions),
        text("world"),
        text("anyone"),
        int(flags),
    ]
    .concat()
}

fn create(path: &str, flags: i32) -> Vec<u8> {
    create_with(path, 0, 31, flags)
}

/// With all permissions for a scheme.
fn create_for(path: &str, scheme: &str, flags: i32) -> Vec<u8> {
    [int(1), text(path), text(""), int(1), int(31), text(scheme), text(""), int(flags)].concat()
}

fn create_latch(parent: &str) -> Vec<u8> {
    create(&format!("{parent}/_c_01234567-89ab-cdef-0123-456789abcdef-latch-"), 3)
}

fn watch_recursively(path: &str) -> Vec<u8> {
    [int(106), text(path), int(1)].concat()
}

fn delete(path: &str) -> Vec<u8> {
    [int(2), text(path), int(-1)].concat()
}

fn watch_data(path: &str) -> Vec<u8> {
    [int(4), text(path), vec![1]].concat()
}

fn auth(caller: &str) -> Vec<u8> {
    [int(100), int(0), text("digest"), text(format!("name:{}", token(caller).reveal()))].concat()
}

struct KeeperClient {
    stream: TcpStream,
    /// The timeout, the id and the password, as both sides send them.
    session: Vec<u8>,
    /// The type and the path of each.
    notifications: Vec<String>,
}

impl KeeperClient {
    async fn begin(node: &WholeNode) -> Self {
        Self::resume(node, &[int(60_000), vec![0; 8], text([0; 16])].concat()).await
    }

    async fn resume(node: &WholeNode, session: &[u8]) -> Self {
        let mut stream = TcpStream::connect(node.address).await.unwrap();
        stream.write_all(&text([&[0; 12], session].concat())).await.unwrap();
        let mut client = Self { stream, session: Vec::new(), notifications: Vec::new() };
        client.session = client.frame().await.unwrap().split_off(4);
        client
    }

    async fn frame(&mut self) -> Option<Vec<u8>> {
        let mut frame = vec![0; finished(self.stream.read_u32()).await.ok()? as usize];
        self.stream.read_exact(&mut frame).await.unwrap();
        Some(frame)
    }

    /// Sends requests at once. Returns the codes of their responses, up to the end of the connection.
    async fn ask(&mut self, requests: &[Vec<u8>]) -> Vec<i32> {
        let frames = (0..).zip(requests).flat_map(|(xid, request)| text([&int(xid)[..], request].concat()));
        self.stream.write_all(&frames.collect::<Vec<_>>()).await.unwrap();
        let mut codes = Vec::new();
        while codes.len() < requests.len()
            && let Some(frame) = self.frame().await
        {
            if frame[..4] == int(-1) {
                self.notifications.push(format!("{} {}", frame[19], frame[28..].escape_ascii()));
            } else {
                assert_eq!(frame[..4], int(codes.len() as i32), "responses keep the order of their requests");
                codes.push(i32::from_be_bytes(frame[12..16].try_into().unwrap()));
            }
        }
        codes
    }
}

#[virtual_time::test]
async fn a_session_moves_to_another_node_with_its_lock_and_its_watches() {
    let [leader, one, other] = WholeNode::three().await;
    let mut old = KeeperClient::begin(&one).await;
    assert_eq!(old.ask(&[create("/job", PERSISTENT), create("/job/a", EPHEMERAL)]).await, [0, 0]);
    leader.audited("", json!({ "kind": "granted", "resource": "job/a" })).await;

    let mut wrong = old.session.clone();
    wrong[31] ^= 1;
    assert_eq!(KeeperClient::resume(&other, &wrong).await.session[..4], int(0));
    let mut new = KeeperClient::resume(&other, &old.session).await;
    assert_eq!(new.session, old.session);
    assert!(!old.ask(&[delete("/job/a")]).await.contains(&0));
    assert_eq!(old.frame().await, None);
    assert!(leader.get("/locks/job").await.text.contains("zookeeper:127.0.0.1:"));

    let set_watches =
        [int(101), vec![1; 8], int(2), text("/gone"), text("/job/a"), int(0), int(1), text("/job")];
    assert_eq!(new.ask(&[set_watches.concat(), delete("/job/a")]).await, [0, 0]);
    assert_eq!(new.notifications, ["2 /gone", "2 /job/a", "4 /job"]);
    until("no watch is left", async || other.get("/metrics").await.text.contains("kunci_key_watches 0\n"))
        .await;
}

#[virtual_time::test]
async fn what_kunci_lacks_gets_an_error_and_leaves_the_connection_open() {
    let node = WholeNode::start().await;
    assert_eq!(node.redis().await.say("SET taken v PX 60000").await, "+OK");
    let check = [int(13), vec![0], int(-1), text("/"), int(-1)].concat();
    let multi = |count| [int(14), check.repeat(count), int(-1), vec![1], int(-1)].concat();
    let (requests, codes): (Vec<_>, Vec<_>) = [
        (create_for("/a", "ip", PERSISTENT), -114),
        (create_for("/a", "auth", PERSISTENT), -114),
        (create_with("/a", 16_385, 31, PERSISTENT), BAD_ARGUMENTS),
        (create_with("/a", 1 << 20, 31, PERSISTENT), BAD_ARGUMENTS),
        (create("/a/../b", PERSISTENT), BAD_ARGUMENTS),
        (create(&format!("/{}", "a".repeat(247)), 3), BAD_ARGUMENTS),
        (create("/\u{f8ff}", PERSISTENT), BAD_ARGUMENTS),
        (create("/\u{fff0}", PERSISTENT), BAD_ARGUMENTS),
        (create("/🔒", PERSISTENT), BAD_ARGUMENTS),
        (create("/锁", PERSISTENT), 0),
        (multi(257), BAD_ARGUMENTS),
        ([int(106), text("/a"), int(2)].concat(), BAD_ARGUMENTS),
        ([int(104), text("/a")].concat(), -6),
        (watch_data("/a"), NO_NODE),
        (create("/taken", PERSISTENT), 0),
        (create("/taken/a", EPHEMERAL), -100),
        (create_with("/a", 16_384, 31, PERSISTENT), 0),
        (multi(256), 0),
    ]
    .into_iter()
    .unzip();
    let mut client = KeeperClient::begin(&node).await;
    assert_eq!(client.ask(&requests).await, codes);
    // These results are too large for one reply of the leader.
    assert_eq!(client.ask(&vec![watch_data("/a"); 40]).await, [0; 40]);
    assert!(client.notifications.is_empty(), "a getData that fails sets no watch");

    client.stream.write_all(&int(i32::MAX)).await.unwrap();
    assert_eq!(client.frame().await, None);
}

#[virtual_time::test]
async fn a_zookeeper_client_needs_the_right_to_lock_for_each_znode() {
    let node = WholeNode::start().await;
    close(&node).await;
    let mut stranger = KeeperClient::begin(&node).await;
    assert_eq!(stranger.ask(&[watch_data("/"), auth("nobody"), watch_data("/")]).await, [NO_AUTH, -115]);
    assert_eq!(KeeperClient::resume(&node, &stranger.session).await.session[..4], int(0));

    let mut a = KeeperClient::begin(&node).await;
    let requests = [
        auth("a"),
        watch_data("/zookeeper/config"),
        create_with("/jobs", 1, 31, PERSISTENT),
        create("/jobs", PERSISTENT),
        create("/job", PERSISTENT),
        create("/jobs/a", EPHEMERAL),
        watch_data("/jobs"),
    ];
    assert_eq!(a.ask(&requests).await, [0, 0, NO_AUTH, 0, NO_AUTH, 0, NO_AUTH]);
    assert_eq!(KeeperClient::begin(&node).await.ask(&[auth("b"), delete("/jobs/a")]).await, [0, NO_AUTH]);
    let mut again = KeeperClient::resume(&node, &a.session).await;
    assert_eq!(again.ask(&[delete("/jobs/a"), auth("a"), delete("/jobs/a")]).await, [NO_AUTH, 0, 0]);
    assert!(node.last_words(b"srvr").await.ends_with("Zxid: 0x0\nMode: leader\nNode count: 0\n"));
}

#[virtual_time::test]
async fn four_letter_words_are_answered_while_the_protocol_is_on() {
    let node = WholeNode::start().await;
    assert_eq!([node.last_words(b"ruok\n").await, node.last_words(b"isro").await], ["imok", "rw"]);
    assert_eq!(KeeperClient::begin(&node).await.ask(&[create("/a", PERSISTENT)]).await, [0]);
    assert!(node.last_words(b"mntr").await.contains("zk_znode_count\t1\n"));
    assert!(node.last_words(b"dump").await.starts_with("dump is not executed"));
    let off = WholeNode::start_with(protocols("http"), None).await;
    assert!(off.last_words(b"ruok").await.replace("%20", " ").contains("the zookeeper protocol is off"));
}

#[virtual_time::test]
async fn a_timeout_is_raised_to_four_seconds() {
    let node = WholeNode::start().await;
    let begun = KeeperClient::resume(&node, &[int(1_000), vec![0; 8], text([0; 16])].concat()).await;
    let resumed = KeeperClient::resume(&node, &[&int(1_000), &begun.session[4..]].concat()).await;
    assert_eq!([&begun.session[..4], &resumed.session[..4]], [int(4_000), int(4_000)]);
}

#[virtual_time::test]
async fn the_watches_of_one_znode_share_a_notification_and_are_removed_by_kind() {
    let node = WholeNode::start().await;
    let mut client = KeeperClient::begin(&node).await;
    let (persistent, remove) =
        ([int(106), text("/a"), int(0)].concat(), |kind| [int(18), text("/a"), int(kind)].concat());
    let requests = [
        watch_recursively("/a"),
        persistent,
        create("/a", PERSISTENT),
        create("/a/b", EPHEMERAL),
        remove(2),
        remove(5),
        delete("/a/b"),
        remove(4),
        delete("/a"),
    ];
    assert_eq!(client.ask(&requests).await, [0, 0, 0, 0, -121, 0, 0, 0, 0]);
    assert_eq!(client.notifications, ["1 /a", "1 /a/b", "4 /a", "4 /a"]);
}

#[virtual_time::test]
async fn a_watch_ends_with_its_right_and_returns_with_it() {
    let node = WholeNode::start().await;
    close(&node).await;
    let allow = |prefix| put(&node, "roles/a", json!({"rules": [{"rights": ["lock"], "prefix": prefix}]}));
    let mut a = KeeperClient::begin(&node).await;
    let requests = [
        auth("a"),
        create("/jobs", PERSISTENT),
        create("/jobs/own", EPHEMERAL),
        create("/jobs/x", PERSISTENT),
        watch_data("/jobs/x"),
        watch_recursively("/"),
    ];
    assert_eq!(a.ask(&requests).await, [0, 0, 0, 0, 0, NO_AUTH]);
    allow("jobs/own").await;
    assert_eq!(a.frame().await, None);

    let mut a = KeeperClient::resume(&node, &a.session).await;
    let set_watches = [int(105), vec![1; 8], int(1), text("/jobs/x"), vec![0; 12], int(1), text("/jobs")];
    assert_eq!(a.ask(&[auth("a"), set_watches.concat()]).await, [0, 0]);
    assert_eq!(KeeperClient::begin(&node).await.ask(&[auth("b"), delete("/jobs/x")]).await, [0, 0]);
    assert_eq!((a.ask(&[delete("/jobs/own")]).await, a.notifications.len()), (vec![0], 0));
    allow("jobs/").await;
    assert!(a.frame().await.unwrap().ends_with(b"/jobs/x"));
}

#[virtual_time::test]
async fn an_acl_above_a_prefix_needs_the_right_to_all_below_it() {
    let node = WholeNode::start().await;
    close(&node).await;
    put(&node, "roles/b", json!({"rules": [{"rights": ["lock"], "prefix": "jobs/b/"}]})).await;
    let (mut a, mut b) = (KeeperClient::begin(&node).await, KeeperClient::begin(&node).await);
    assert_eq!(b.ask(&[auth("b"), create_for("/jobs", "auth", PERSISTENT)]).await, [0, NO_AUTH]);
    assert_eq!(
        a.ask(&[auth("a"), create_for("/jobs", "auth", PERSISTENT), create_latch("/jobs")]).await,
        [0; 3]
    );
    assert_eq!(b.ask(&[create("/jobs/b", PERSISTENT)]).await, [NO_AUTH]);
    put(&node, "roles/b", json!({"rules": [{"rights": ["lock", "force"], "prefix": "jobs"}]})).await;
    assert_eq!(b.ask(&[create("/jobs/b", PERSISTENT)]).await, [0]);
}

#[virtual_time::test]
async fn later_contenders_are_shown_as_waiters_and_other_children_are_not() {
    let node = WholeNode::start().await;
    let mut client = KeeperClient::begin(&node).await;
    let latches = [create("/jobs", PERSISTENT), create_latch("/jobs"), create_latch("/jobs")];
    let members = [create("/web", PERSISTENT), create("/web/a", EPHEMERAL), create("/web/b", EPHEMERAL)];
    assert_eq!(client.ask(&[latches, members].concat()).await, [0; 6]);

    assert_eq!(node.get("/locks/jobs").await.body["queueLength"], 1);
    assert_eq!(node.get("/locks/web").await.body["queueLength"], 0);
    let listed = node.get("/locks").await.body;
    let held: Vec<_> = listed["locks"].as_array().unwrap().iter().map(|key| key["held"] == true).collect();
    assert_eq!(held, [true, false, true, true]);
}

#[virtual_time::test]
async fn only_the_contender_of_a_semaphore_is_shown_as_a_waiter_and_spared_by_a_force_release() {
    let node = WholeNode::start().await;
    let mut client = KeeperClient::begin(&node).await;
    let parents = ["/s", "/s-__lock__"].map(|path| create(path, PERSISTENT));
    let contender = create(&format!("/s-__lock__/{}__lock__", "0".repeat(32)), 3);
    assert_eq!(client.ask(&parents).await, [0; 2]);
    assert_eq!(client.ask(&[create("/s/a", EPHEMERAL), contender, create("/s/b", EPHEMERAL)]).await, [0; 3]);

    assert_eq!(node.get("/locks/s").await.body["queueLength"], 1);
    assert_eq!(node.get("/locks?prefix=s-").await.body["locks"][0]["held"], false);
    assert_eq!(node.get("/locks?prefix=s%2F").await.body["locks"][1]["held"], true);

    for (list, place, is_released) in [("/locks?prefix=s-", 0, false), ("/locks?prefix=s%2F", 1, true)] {
        let token = node.get(list).await.body["locks"][place]["fencingToken"].clone();
        let request = json!({"fencingToken": token, "reason": "stuck", "now": true});
        assert_eq!(node.call("POST", "/locks/s/force-release", request).await.body["released"], is_released);
    }
}

#[virtual_time::test]
async fn a_semaphore_that_waited_before_a_closure_gets_no_permit() {
    let node = WholeNode::start().await;
    let mut client = KeeperClient::begin(&node).await;
    let contender = create(&format!("/s-__lock__/{}__lock__", "0".repeat(32)), 3);
    let before = [create("/s", PERSISTENT), create("/s-__lock__", PERSISTENT), contender];
    assert_eq!(client.ask(&before).await, [0; 3]);

    for (field, name) in [("resource", "s"), ("prefix", "s/"), ("prefix", "")] {
        assert_eq!(node.call("PUT", "/closures/c", json!({field: name, "reason": "work"})).await.status, 200);
        let other = create(&format!("/other-{}", name.len()), PERSISTENT);
        assert_eq!(client.ask(&[other, create("/s/permit", EPHEMERAL)]).await, [0, API_ERROR], "{name}");
        assert_eq!(node.call("DELETE", "/closures/c", serde_json::Value::Null).await.status, 200);
    }
    assert_eq!(client.ask(&[create("/s/permit", EPHEMERAL)]).await, [0]);
}

#[virtual_time::test]
async fn a_contender_behind_a_native_lease_is_shown_as_a_waiter() {
    let node = WholeNode::start().await;
    let mut client = KeeperClient::begin(&node).await;
    assert_eq!(
        node.call("POST", "/locks/jobs/acquire", json!({"clientId": "native"})).await.body["acquired"],
        true
    );
    assert_eq!(client.ask(&[create("/jobs", PERSISTENT), create_latch("/jobs")]).await, [0; 2]);

    assert_eq!(node.get("/locks/jobs").await.body["queueLength"], 1);
    assert_eq!(node.get("/locks/jobs/queue").await.body["waiters"][0]["position"], 1);
    assert_eq!(node.get("/locks?prefix=jobs%2F").await.body["locks"][0]["held"], false);
}

#[virtual_time::test]
async fn a_latch_has_the_longest_name_and_is_refused_with_the_code_that_it_retries() {
    let node = WholeNode::start().await;
    let (mut client, longest) = (KeeperClient::begin(&node).await, format!("/{}", "n".repeat(256)));
    let requests =
        [create(&longest, PERSISTENT), create_latch(&longest), create_latch(&format!("{longest}n"))];
    assert_eq!(client.ask(&requests).await, [0, 0, NO_NODE]);
    assert_eq!(client.ask(&vec![create("/e", 3); 1_023]).await, [0; 1_023]);
    assert_eq!(client.ask(&[create("/e", 3), create_latch(&longest)]).await, [-100, NO_NODE]);
}

#[virtual_time::test]
async fn only_a_client_that_passes_an_acl_is_notified() {
    let node = WholeNode::start().await;
    close(&node).await;
    let (mut a, mut b) = (KeeperClient::begin(&node).await, KeeperClient::begin(&node).await);
    assert_eq!(a.ask(&[auth("a"), create("/jobs", PERSISTENT), watch_recursively("/jobs")]).await, [0; 3]);
    assert_eq!(b.ask(&[auth("b"), watch_recursively("/jobs")]).await, [0; 2]);
    for (rights, heard) in [(json!(["lock"]), 0), (json!(["lock", "force"]), 2)] {
        put(&node, "roles/b", json!({"rules": [{"rights": rights, "prefix": "jobs/"}]})).await;
        assert_eq!(a.ask(&[create_for("/jobs/x", "auth", EPHEMERAL), delete("/jobs/x")]).await, [0; 2]);
        assert_eq!((b.ask(&[watch_data("/jobs/x")]).await, b.notifications.len()), (vec![NO_NODE], heard));
    }
    assert_eq!(a.notifications.len(), 4);
}

#[virtual_time::test]
async fn a_latch_and_a_waiter_without_their_right_are_made_to_ask_again() {
    let node = WholeNode::start().await;
    close(&node).await;
    let mut a = KeeperClient::begin(&node).await;
    let holder = format!("/other/_c_{}-lock-0000000001", "0".repeat(32));
    let set_watches = [int(105), vec![1; 8], int(1), text(&holder), vec![0; 16]];

    assert_eq!(a.ask(&[auth("a"), set_watches.concat(), create_latch("/other")]).await, [0, 0, NO_NODE]);
    assert_eq!(a.notifications.len(), 1);
}

#[virtual_time::test]
async fn local_reads_see_own_writes_and_leave_sync_and_refusals_to_the_leader() {
    let leader = WholeNode::start().await;
    let mut settings = protocols("http,zookeeper");
    settings.zookeeper_local_reads = true;
    let follower = leader.add(settings).await;
    let exists = |path: &str| [int(3), text(path), vec![0]].concat();
    let forwarded = async || {
        let metrics = follower.get("/metrics").await.text;
        metrics.lines().find(|line| line.starts_with("kunci_http_passed_on_total ")).unwrap().to_owned()
    };
    let mut client = KeeperClient::begin(&follower).await;

    for _ in 0..10 {
        for (write, found) in [(create("/job", PERSISTENT), 0), (delete("/job"), NO_NODE)] {
            assert_eq!(client.ask(&[write]).await, [0]);
            assert_eq!(client.ask(&[exists("/job")]).await, [found]);
        }
    }
    let mut stays_here = async |request: Vec<u8>| {
        let before = forwarded().await;
        assert_eq!(client.ask(&[request]).await, [0]);
        forwarded().await == before
    };
    until("a read isn't forwarded", async || stays_here(exists("/")).await).await;
    assert!(!stays_here([int(9), text("/")].concat()).await, "a sync asks the leader");

    close(&leader).await;
    // Until the follower knows that access is required, it asks the leader for a session without credentials. The leader refuses,
    // and the follower closes the connection.
    until("the follower requires access", async || follower.get("/cluster").await.status == 401).await;
    let mut client = KeeperClient::begin(&follower).await;
    assert_eq!(client.ask(&[auth("a"), exists("/jobs/x")]).await, [0, NO_NODE]);
    assert_eq!(client.ask(&[exists("/other")]).await, [NO_AUTH]);
}
