//! Fuzzes the decoder of log entries. Every replica must be able to apply an entry that decodes.
#![no_main]

use kunci_core::command::{Command, Entry};
use kunci_core::import::{CopiedRecord, ImportAction};
use kunci_core::key::{Put, ValueTag};
use kunci_core::{LockTable, Restore};
use kunci_types::KeyValue;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(entry) = Entry::decode(bytes) else { return };
    let again = Entry::decode(&entry.encode()).expect("what was written can be read");
    assert_eq!(again.encode(), entry.encode());
    // Cluster time starts at 0 and counts elapsed time, so it never gets near its maximum, where a lease couldn't end.
    if entry.now.as_ms() > u64::MAX / 2 {
        return;
    }
    if entry.commands.iter().any(forges_znode) {
        return;
    }
    let mut table = LockTable::new();
    table.apply(&entry);
    let snapshot = table.snapshot();
    snapshot.check();
    let mut restore = Restore::default();
    for chunk in snapshot.chunks() {
        restore.chunk(&chunk).expect("what was written can be read");
    }
    assert_eq!(restore.finish().expect("a snapshot is whole").digest(), table.digest());
});

/// Whether the command writes a value with the tag of a znode. Only the table sets that tag, and it shows no such value, so no
/// node writes such a command. A replica stops at it on purpose, and the tests of `backup save --data` rely on that.
fn forges_znode(command: &Command) -> bool {
    let is_forged = |value: &KeyValue| ValueTag::of(value).has(ValueTag::ZNODE);
    match command {
        Command::Keys(asked) => asked.request.puts().any(|put| is_forged(&put.value)),
        Command::Import(import) => {
            let ImportAction::Copy(_, records) = &import.action else { return false };
            records.iter().any(|record| match record {
                CopiedRecord::Key(Put { value, .. }) | CopiedRecord::EtcdKey { value, .. } => {
                    is_forged(value)
                }
                CopiedRecord::Session(..) | CopiedRecord::Znode { .. } => false,
            })
        }
        _ => false,
    }
}
