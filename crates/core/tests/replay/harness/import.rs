//! The commands of imports, in the syntax of a transcript.
//!
//! `import <source> <scope>,…` is followed by `begin`, `again`, `abort`, `finish <run>` or `copy <run> <record>…`. A record is a put as in
//! `txn`, `kv:<name>:<created>:<session>`, `lease:<session>` or `znode:<name>:<czxid>:<sequence>`. Sessions last 10 s.

use super::access::scope;
use super::keys::{operation, value};
use super::parse::{duration_ms, revision};
use kunci_core::import::{
    CopiedRecord, EarlierImports, ImportAction, ImportCommand, ImportNames, ImportSource,
};
use kunci_core::key::KeyOperation;
use kunci_core::key::tree::{ZnodeAcl, ZnodeStat};
use kunci_types::{ResourceName, SessionId, Ttl};

pub(crate) fn command(words: &[&str]) -> ImportCommand {
    let source = ImportSource::ALL.into_iter().find(|source| source.as_str() == words[0]).expect("a source");
    let action = match words[2..] {
        ["begin"] => ImportAction::Begin(EarlierImports::Count),
        ["again"] => ImportAction::Begin(EarlierImports::Ignored),
        ["abort"] => ImportAction::Abort,
        ["finish", run] => ImportAction::Finish(revision(run)),
        ["copy", run, ref records @ ..] => {
            ImportAction::Copy(revision(run), records.iter().copied().map(record).collect())
        }
        _ => panic!("no such step of an import: {words:?}"),
    };
    ImportCommand {
        names: ImportNames { source, scopes: words[1].split(',').map(scope).collect(), derived: Vec::new() },
        action,
    }
}

fn record(word: &str) -> CopiedRecord {
    let (session, ttl) = (|id| SessionId::new(duration_ms(id)), Ttl::from_ms(10_000));
    match word.split(':').collect::<Vec<_>>()[..] {
        ["lease", id] => CopiedRecord::Session(session(id).expect("a session"), ttl),
        ["kv", name, created, id] => CopiedRecord::EtcdKey {
            name: ResourceName::from_log(name),
            value: value("v"),
            token: revision(created).token(),
            changed: revision(created),
            version: 1,
            session: session(id).map(|id| (id, ttl)),
        },
        ["znode", name, created, sequence] => {
            let (created, sequence) = (revision(created), sequence.parse().expect("a number"));
            let stat = ZnodeStat {
                created,
                changed: created,
                children_changed: created,
                created_wall_ms: 0,
                changed_wall_ms: 0,
                version: 3,
                children_version: sequence,
                session: None,
                data_bytes: 0,
                child_count: 0,
            };
            CopiedRecord::Znode {
                name: ResourceName::from_log(name),
                data: None,
                acl: ZnodeAcl::OPEN,
                stat,
                sequence,
            }
        }
        _ => match operation(word) {
            KeyOperation::Put(put) => CopiedRecord::Key(put),
            other => panic!("no record: {other:?}"),
        },
    }
}
