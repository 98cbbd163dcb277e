//! ZooKeeper's protocol on whole nodes. Real clients run in `tests/foreign/zookeeper`.

use crate::doors::access::close;
use crate::doors::support::{WholeNode, doors, token};
use kunci_harness::http_node::{SOON, until};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

const PERSISTENT: i32 = 0;
const EPHEMERAL: i32 = 1;
const BAD_ARGUMENTS: i32 = -8;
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
        let mut frame = vec![0; timeout(SOON, self.stream.read_u32()).await.unwrap().ok()? as usize];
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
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

#[tokio::test]
async fn what_kunci_lacks_gets_an_error_and_leaves_the_connection_open() {
    let node = WholeNode::start().await;
    assert_eq!(node.redis().await.say("SET taken v PX 60000").await, "+OK");
    let check = [int(13), vec![0], int(-1), text("/"), int(-1)].concat();
    let multi = |count| [int(14), check.repeat(count), int(-1), vec![1], int(-1)].concat();
    let (requests, codes): (Vec<_>, Vec<_>) = [
        (create_with("/a", 0, 1, PERSISTENT), -114),
        (create_with("/a", 16_385, 31, PERSISTENT), BAD_ARGUMENTS),
        (create_with("/a", 1 << 20, 31, PERSISTENT), BAD_ARGUMENTS),
        (create("/a/../b", PERSISTENT), BAD_ARGUMENTS),
        (create(&format!("/{}", "a".repeat(247)), 3), BAD_ARGUMENTS),
        (create("/\u{f8ff}", PERSISTENT), BAD_ARGUMENTS),
        (create("/\u{fff0}", PERSISTENT), BAD_ARGUMENTS),
        (create("/🔒", PERSISTENT), BAD_ARGUMENTS),
        (create("/锁", PERSISTENT), 0),
        (multi(257), BAD_ARGUMENTS),
        ([int(106), text("/a"), int(0)].concat(), -6),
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

#[tokio::test]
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

#[tokio::test]
async fn four_letter_words_are_answered_while_the_protocol_is_on() {
    let node = WholeNode::start().await;
    assert_eq!([node.last_words(b"ruok\n").await, node.last_words(b"isro").await], ["imok", "rw"]);
    assert_eq!(KeeperClient::begin(&node).await.ask(&[create("/a", PERSISTENT)]).await, [0]);
    assert!(node.last_words(b"mntr").await.contains("zk_znode_count\t1\n"));
    assert!(node.last_words(b"dump").await.starts_with("dump is not executed"));
    let off = WholeNode::start_with(doors("http"), None).await;
    assert!(off.last_words(b"ruok").await.replace("%20", " ").contains("the zookeeper protocol is off"));
}
