//! Answers the four-letter words that probes and clients send in place of a session.

use super::ZooKeeperServer;
use super::fault::{Rejection, Served};
use super::wire::JuteStream;
use crate::ProtocolClient;
use tokio::time::Instant;

/// Clients choose their features by it. Persistent watches came with 3.6. Go's client demands a date.
const VERSION: &str = concat!("3.6.4-kunci-", env!("CARGO_PKG_VERSION"), ", built on 01/01/1970 00:00 GMT");
/// All of ZooKeeper's words.
const WORDS: &str =
    "conf cons crst dirs dump envi gtmk hash isro mntr ruok srst srvr stat stmk wchc wchp wchs";

/// Whether a ZooKeeper client may begin with these bytes, which no other protocol claims: a frame's length, or a word.
pub fn may_begin(first: &[u8]) -> bool {
    first.starts_with(&[0]) || WORDS.split(' ').any(|word| word.as_bytes().starts_with(first))
}

/// Answers a connection that begins with a word, and ends it. `Ok` if it begins with a frame.
pub(super) async fn answer(
    server: &ZooKeeperServer,
    client: &ProtocolClient,
    stream: &mut JuteStream,
    deadline: Instant,
) -> Served {
    let word = loop {
        match stream.input.bytes.first_chunk::<4>() {
            Some([0, ..]) => return Ok(()),
            Some(word) => break *word,
            None => stream.read(deadline).await?,
        }
    };
    stream.output = text(server, client, word).into_bytes();
    stream.write(deadline).await.and(Err(Rejection::QUIET_END))
}

fn text(server: &ZooKeeperServer, client: &ProtocolClient, word: [u8; 4]) -> String {
    let node = match (&word, server.node.serving()) {
        (b"ruok", _) => return "imok".to_owned(),
        (b"isro", serving) => return serving.map_or("null", |_| "rw").to_owned(),
        (b"envi", _) => return format!("Environment:\nzookeeper.version={VERSION}\n"),
        (b"srvr" | b"stat" | b"mntr", Some(node)) => node,
        (b"srvr" | b"stat" | b"mntr", None) => {
            return "This ZooKeeper instance is not currently serving requests\n".to_owned();
        }
        _ => return format!("{} is not executed because it is not in the whitelist.\n", word.escape_ascii()),
    };
    let mode = if node.is_leader { "leader" } else { "follower" };
    // A client that isn't authenticated learns nothing about the state.
    let facts = Some(server.node.keys_for(client, None))
        .filter(|keys| keys.is_admitted())
        .and_then(|keys| keys.cluster().ok());
    let (zxid, znodes, connections) =
        facts.map_or((0, 0, 0), |facts| (facts.revision.get(), node.znode_count, node.connections));
    if &word == b"mntr" {
        return format!(
            "zk_version\t{VERSION}\nzk_server_state\t{mode}\nzk_num_alive_connections\t{connections}\nzk_znode_count\t{znodes}\n"
        );
    }
    // Parsers expect every line, so the figures that only `/metrics` has are 0.
    format!(
        "Zookeeper version: {VERSION}\nLatency min/avg/max: 0/0/0\nReceived: 0\nSent: 0\nConnections: {connections}\n\
         Outstanding: 0\nZxid: {zxid:#x}\nMode: {mode}\nNode count: {znodes}\n"
    )
}
