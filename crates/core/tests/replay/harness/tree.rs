//! Requests of ZooKeeper clients and their replies, in the syntax of a transcript.
//!
//! `zk <who> <session>[.<connection>]` is followed by `begin <timeout>`, `resume <timeout> [wrong]`, `keep`, `close`, or calls.
//! A call is `stat:<path>`, `get:<path>`, `ls:<path>`, or writes joined by `+`: `create:<path>[:e|s|es|c]`,
//! `set:<path>:<data>[:<version>]`, `del:<path>[:<version>]` and `check:<path>[:<version>]`. `acl:<path>` reads an ACL, and a create takes
//! one after its mode: `:<user>=<permissions>,…`. `as=<user>` before the calls is the client's identity. `~` is a recipe's random prefix.

use super::parse::{duration_ms, who_asks};
use kunci_core::command::AskKeys;
use kunci_core::key::KeyRequest;
use kunci_core::key::tree::{
    AclEntry, CallOutcome, CallResult, ConnectionNumber, ReadOf, TreeAction, TreeCall, TreeCalls, TreeReply,
    TreeRequest, ZnodeAcl, ZnodeMode, ZnodeRead, ZnodeWrite,
};
use kunci_types::{KeyValue, ResourceName, SecretHash, SessionId, Ttl, ValueForm};

const RANDOM_PREFIX: &str = "_c_00000000000000000000000000000000-";

fn identity(user: &str) -> String {
    if user == "anyone" { AclEntry::ANYONE.to_owned() } else { format!("digest:{user}:hash") }
}

pub(crate) fn request(words: &[&str]) -> AskKeys {
    let (caller, owner) = who_asks(words[0]);
    let (session, number) = words[1].split_once('.').unwrap_or((words[1], "1"));
    let number = ConnectionNumber(number.parse().unwrap());
    let password = SecretHash::from_bytes([words.contains(&"wrong").into(); 16]);
    let action = match words[2] {
        "begin" => TreeAction::Begin { password, timeout: Ttl::from_ms(duration_ms(words[3])) },
        "resume" => TreeAction::Resume { password, timeout: Ttl::from_ms(duration_ms(words[3])) },
        "keep" => TreeAction::KeepAlive(number),
        "close" => TreeAction::Close(number),
        first => {
            let identities = Vec::from_iter(first.strip_prefix("as=").map(identity));
            let calls = words[2 + identities.len()..]
                .iter()
                .map(|word| call(&word.replace('~', RANDOM_PREFIX)))
                .collect();
            TreeAction::Run(number, TreeCalls { owner, wall_ms: 7, identities, calls })
        }
    };
    let session = SessionId::new(session.parse().unwrap()).unwrap();
    AskKeys { caller: caller.proven().cloned(), request: KeyRequest::Tree(TreeRequest { session, action }) }
}

fn call(word: &str) -> TreeCall {
    let (verb, name) = word.split_once(":/").unwrap();
    let of = match verb {
        "stat" => ReadOf::Stat,
        "get" => ReadOf::Data,
        "acl" => ReadOf::Acl,
        "ls" => ReadOf::Children,
        _ => return TreeCall::Write(word.split('+').map(write).collect()),
    };
    TreeCall::Read(ResourceName::from_log(name), of)
}

fn write(word: &str) -> (ResourceName, ZnodeWrite) {
    let parts: Vec<_> = word.split(':').collect();
    let version = |at: usize| parts.get(at).map(|version| version.parse().unwrap());
    let write = match parts[0] {
        "create" => {
            let mode = ["", "e", "s", "es", "c"].iter().position(|mode| mode == parts.get(2).unwrap_or(&""));
            let entries = parts.get(3).into_iter().flat_map(|acl| acl.split(',')).map(|entry| {
                let (user, permissions) = entry.split_once('=').unwrap();
                AclEntry { permissions: permissions.parse().unwrap(), identity: identity(user) }
            });
            ZnodeWrite::Create(None, ZnodeMode::ALL[mode.unwrap()], ZnodeAcl::new(entries.collect()))
        }
        "set" => {
            ZnodeWrite::SetData(Some(KeyValue::from_log(ValueForm::Plain, parts[2].as_bytes())), version(3))
        }
        "del" => ZnodeWrite::Delete(version(2)),
        "check" => ZnodeWrite::Check(version(2)),
        other => panic!("no such write: {other}"),
    };
    (ResourceName::from_log(&parts[1][1..]), write)
}

pub(crate) fn reply(reply: &TreeReply) -> String {
    match reply {
        TreeReply::Extended { connection, timeout } => {
            format!("connection={} timeout={}", connection.0, timeout.as_ms())
        }
        TreeReply::Ran(outcomes) => outcomes.iter().map(outcome).collect::<Vec<_>>().join(" "),
        other => format!("{other:?}"),
    }
}

fn outcome(outcome: &CallOutcome) -> String {
    let text = match &outcome.result {
        CallResult::Read(stat, ZnodeRead::Nothing) => format!(
            "czxid={} mzxid={} pzxid={} version={} cversion={} children={}",
            stat.created,
            stat.changed,
            stat.children_changed,
            stat.version,
            stat.children_version,
            stat.child_count
        ),
        CallResult::Read(_, ZnodeRead::Data(None)) => "null".to_owned(),
        CallResult::Read(_, ZnodeRead::Data(Some(value))) => value.as_bytes().escape_ascii().to_string(),
        CallResult::Read(_, ZnodeRead::Children(names)) => names.trim_end_matches('/').replace('/', " "),
        CallResult::Read(_, ZnodeRead::Acl(acl)) => acl
            .entries()
            .iter()
            .map(|entry| format!("{}={}", entry.identity, entry.permissions))
            .collect::<Vec<_>>()
            .join(" "),
        CallResult::Written(written) => {
            written.iter().map(|(name, _)| format!("/{name}")).collect::<Vec<_>>().join(" ")
        }
        CallResult::Failed(index, fault) => format!("{fault:?} at {index}"),
    };
    format!("({text})").replace(RANDOM_PREFIX, "~")
}
