//! Changes of access, and questions about it, in a transcript.
//!
//! `access [replaces=<revision>] <change> + <change>…`; `t1` is an access token with a number and a secret of its own.

use super::parse::{duration_ms, resource};
use kunci_core::LockTable;
use kunci_core::access::{AccessNeed, AccessVerdict};
use kunci_core::command::{AccessChange, ChangeAccess};
use kunci_types::{
    AccessMode, AccessRight, AccessRule, AccessTokenHash, AccessTokenId, AccessTokenKind, AccessTokenRecord,
    CallerLimits, CallerName, CallerRecord, ClusterTime, Credentials, Identity, ResourceScope, Revision,
    RoleName, ShownToken,
};

pub(crate) fn change(words: &[&str]) -> ChangeAccess {
    let replaces = words.first().and_then(|word| word.strip_prefix("replaces="));
    let changes = words.get(usize::from(replaces.is_some())..).unwrap().split(|word| *word == "+");
    ChangeAccess {
        replaces: replaces.map(|text| Revision::new(text.parse().unwrap()).unwrap()),
        changes: changes.map(one).collect(),
    }
}

fn one(words: &[&str]) -> AccessChange {
    let caller = || CallerName::parse(words[1]).unwrap();
    let role = || RoleName::parse(words[1]).unwrap();
    match words[0] {
        "mode" => AccessChange::SetMode(match words[1] {
            "open" => AccessMode::Open,
            "trial" => AccessMode::Trial,
            "required" => AccessMode::Required,
            other => panic!("no such mode: {other}"),
        }),
        "caller" => AccessChange::PutCaller { caller: caller(), record: record(&words[2..]) },
        "drop-caller" => AccessChange::RemoveCaller { caller: caller() },
        "role" => {
            AccessChange::PutRole { role: role(), rules: words[2..].iter().map(|text| rule(text)).collect() }
        }
        "drop-role" => AccessChange::RemoveRole { role: role() },
        "token" => {
            let field = |name: &str| words.iter().find_map(|text| text.strip_prefix(name));
            let kind = field("session-of=")
                .map_or(AccessTokenKind::Issued, |of| AccessTokenKind::Session { of: id(of) });
            let ends_at = field("ends=");
            let record = AccessTokenRecord {
                caller: CallerName::parse(words[2]).unwrap(),
                hash: hash(words[1]),
                kind,
                ends_at: ends_at.map(|text| ClusterTime::from_ms(duration_ms(text))),
                note: None,
            };
            AccessChange::PutToken { id: id(words[1]), record }
        }
        "drop-token" => AccessChange::RemoveToken { id: id(words[1]) },
        other => panic!("no such change of access: {other}"),
    }
}

fn record(words: &[&str]) -> CallerRecord {
    let mut record = CallerRecord::default();
    for word in words {
        let (field, value) = word.split_once('=').unwrap();
        let number = || Some(value.parse().unwrap());
        match field {
            "roles" => record.roles = value.split(',').map(|role| RoleName::parse(role).unwrap()).collect(),
            "id" => record.identities.push(Identity::parse(value).unwrap()),
            "leases" => record.limits = CallerLimits { leases_max: number(), ..record.limits },
            "waiters" => record.limits = CallerLimits { waiters_max: number(), ..record.limits },
            other => panic!("no such field of a caller: {other}"),
        }
    }
    record
}

/// `lock,read:orders/*` for a prefix, `lock:orders/7` for a resource.
fn rule(text: &str) -> AccessRule {
    let (rights, scope) = text.split_once(':').unwrap();
    let rights = rights.split(',').map(|right| AccessRight::parse(right).unwrap()).collect();
    AccessRule { rights, scope: self::scope(scope) }
}

/// `orders/*` for a prefix, `orders/7` for a resource.
pub(crate) fn scope(text: &str) -> ResourceScope {
    match text.strip_suffix('*') {
        Some(prefix) => ResourceScope::prefix(prefix).unwrap(),
        None => ResourceScope::Resource(resource(text)),
    }
}

fn number(token: &str) -> u8 {
    token[1..].parse().unwrap()
}

fn id(token: &str) -> AccessTokenId {
    AccessTokenId::from_bytes([number(token); 8])
}

fn hash(token: &str) -> AccessTokenHash {
    AccessTokenHash::from_bytes([number(token); 32])
}

/// Answers `may <who> <right> <scope>`. `<who>` is the credentials: `-` for none, `t1!` for the id of token `t1` with a wrong
/// secret, `t1+dns:a` for a token and a certificate, `node` for the node token. A leading `>` means that the node requires
/// authentication.
pub(crate) fn may(table: &LockTable, who: &str, right: &str, about: &str) -> String {
    let (must_prove, who) = match who.strip_prefix('>') {
        Some(who) => (true, who),
        None => (false, who),
    };
    let mut shown = Credentials { must_prove, ..Credentials::default() };
    for one in who.split('+').filter(|one| *one != "-") {
        if one.contains(':') {
            shown.identities.push(Identity::parse(one).unwrap());
        } else if one == "node" {
            shown.token = Some(ShownToken::Node { caller: CallerName::from_log("node-token") });
        } else if let Some(token) = one.strip_suffix('!') {
            shown.token =
                Some(ShownToken::Cluster { id: id(token), hash: AccessTokenHash::from_bytes([0; 32]) });
        } else {
            shown.token = Some(ShownToken::Cluster { id: id(one), hash: hash(one) });
        }
    }
    let need = match AccessRight::parse(right) {
        Some(right) => AccessNeed::Rule(right, scope(about)),
        None => AccessNeed::AnyCaller,
    };
    let caller = table.access().prove(&shown);
    let verdict = match table.access().verdict(caller.as_ref(), &shown, &need) {
        AccessVerdict::Allowed => "allowed".to_owned(),
        AccessVerdict::AllowedInTrial(why) => format!("allowed in trial, else {why:?}"),
        AccessVerdict::Refused(why) => format!("refused: {why:?}"),
    };
    let caller = caller.map_or("nobody".to_owned(), |proven| format!("{} by {:?}", proven.name, proven.by));
    format!("{verdict} to {caller}")
}
