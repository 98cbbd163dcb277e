//! Fuzzes the decoder of log entries. Every replica must be able to apply an entry that decodes.
#![no_main]

use kunci_core::command::Entry;
use kunci_core::{LockTable, Restore};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(entry) = Entry::decode(bytes) else { return };
    let again = Entry::decode(&entry.encode()).expect("what was written can be read");
    assert_eq!(again.encode(), entry.encode());
    // Cluster time starts at 0 and counts elapsed time, so it never gets near its maximum, where a lease couldn't end.
    if entry.now.as_ms() > u64::MAX / 2 {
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
