//! The checks that the fuzz targets in `fuzz/` run. Each function panics when its check fails.
//!
//! This module is only built for fuzzing and for tests.

use crate::redis::Subscribers;
use crate::redis::answer::{RedisAnswer, RespVersion};
use crate::redis::command::KeyCommand;
use crate::redis::draft::{NameSource, NameState, RunContext};
use crate::redis::frame::{BadFrame, RespReader};
use crate::redis::job::KeyJob;
use crate::redis::limits::{ANSWER_BYTES_MAX, NAMES_MAX, QUICK_BUDGET, STRANGERS_COMMAND};
use crate::redis::names::RedisDatabase;
use crate::redis::script::{LuaScript, ScriptAccess, ScriptInput};
use bytes::{Bytes, BytesMut};
use kunci_core::key::{COLLECTION_BYTES_MAX, KeyView, ValueTag, ViewOf};
use kunci_types::{KeyValue, ResourceName, Revision, ValueForm};

/// Checks that a connection's bytes give the same commands however they are split, and that each command keeps its limits.
pub fn connection(bytes: &[u8]) {
    let (commands, end) = frames(bytes, bytes.len().max(1));
    assert_eq!((commands.clone(), end), frames(bytes, 1 + bytes.len() % 7));
    for words in commands {
        if let Some(command) = KeyCommand::named(&words[0]) {
            run(&KeyJob::Command(command, words[1..].to_vec()));
        }
    }
}

/// Checks that a script is refused, or ends within its limits. Returns whether it was accepted.
pub fn script(text: &[u8]) -> bool {
    let Ok(script) = LuaScript::compile(&Bytes::copy_from_slice(text)) else { return false };
    let words = ["a", "b", "c", "1", "30000", "1", "publish", "100"].map(Bytes::from);
    let script = std::sync::Arc::new(script);
    let inputs = [b"3", b"1"].into_iter().flat_map(|count| {
        ScriptInput::parse([&[Bytes::from_static(count)], &words[..]].concat(), ScriptAccess::Writes)
    });
    inputs.for_each(|input| run(&KeyJob::Script(script.clone(), input)));
    true
}

fn frames(bytes: &[u8], piece: usize) -> (Vec<Vec<Bytes>>, Option<BadFrame>) {
    let (mut reader, mut input, mut commands) = (RespReader::default(), BytesMut::new(), Vec::new());
    for piece in bytes.chunks(piece) {
        input.extend_from_slice(piece);
        loop {
            match reader.next(&mut input, STRANGERS_COMMAND) {
                Ok(Some(words)) => commands.push(words),
                Ok(None) => break,
                Err(bad) => return (commands, Some(bad)),
            }
        }
    }
    (commands, None)
}

/// Runs a job where every name is free, blocked, a lease, or a key of each form.
fn run(job: &KeyJob) {
    let held = |form, bytes, of, tag: ValueTag| {
        NameState::Held(KeyView {
            name: ResourceName::from_log("a"),
            value: tag.on(KeyValue::from_log(form, bytes)),
            token: Revision::FLOOR_MAX.token(),
            changed: Revision::MAX,
            version: 1,
            session: None,
            remaining_ms: Some(1_000),
            of,
        })
    };
    let parts = &b"\x01\x001\x01\x002\x09"[..];
    let keys = [
        held(ValueForm::Plain, &b"1"[..], ViewOf::Key, ValueTag::NONE),
        held(ValueForm::Hash, parts, ViewOf::Key, ValueTag::NONE),
        held(ValueForm::List, parts, ViewOf::Key, ValueTag::NONE),
        held(ValueForm::List, parts, ViewOf::Key, ValueTag::SET),
        held(ValueForm::List, parts, ViewOf::Key, ValueTag::SORTED_SET),
    ];
    let lease = held(ValueForm::Plain, b"1", ViewOf::Lease, ValueTag::NONE);
    let native = [lease, NameState::Blocked { code: "closed", remaining_ms: 1 }];
    let context = RunContext {
        database: RedisDatabase::default(),
        arrived: std::time::Duration::from_secs(1 << 30),
        time_of_day: std::time::Duration::from_secs(1 << 30),
        is_tracking: true,
        budget: QUICK_BUDGET,
        subscribers: &Subscribers::default(),
    };
    for state in keys.into_iter().chain(native.clone()).chain([NameState::Free]) {
        let (answer, footprint) = job.run(&mut Everywhere(state.clone()), context, &[]);
        assert!(footprint.looked.len() <= NAMES_MAX && footprint.written.len() <= NAMES_MAX);
        assert!(footprint.written.is_empty() || !native.contains(&state), "a lease is written to");
        let mut values = footprint.written.values().flatten();
        assert!(values.all(|(value, _)| value.as_bytes().len() <= COLLECTION_BYTES_MAX));
        let mut out = Vec::new();
        answer.write(RespVersion::Two, &mut out);
        assert!(out.len() <= 4 * ANSWER_BYTES_MAX);
        if matches!(answer, RedisAnswer::Error(_) | RedisAnswer::Status(_)) {
            assert_eq!(out.iter().position(|byte| *byte == b'\n'), Some(out.len() - 1));
        }
    }
}

/// One state for all names.
struct Everywhere(NameState);

impl NameSource for Everywhere {
    fn state(&mut self, _: &ResourceName) -> NameState {
        self.0.clone()
    }

    fn fact(&self, _: &ResourceName) -> Option<&NameState> {
        Some(&self.0)
    }

    fn may_read(&self, _: &ResourceName) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    fn corpus(target: &str) -> Vec<Vec<u8>> {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus").join(target);
        std::fs::read_dir(directory)
            .unwrap()
            .map(|file| std::fs::read(file.unwrap().path()).unwrap())
            .collect()
    }

    #[test]
    fn what_real_clients_sent_keeps_the_rules() {
        corpus("redis_connection").iter().for_each(|bytes| super::connection(bytes));
        assert!(corpus("redis_script").iter().all(|text| super::script(text)));
    }
}
