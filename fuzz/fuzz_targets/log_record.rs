//! Fuzzes the reader of log files, which must not panic. The input's first byte says whether valid checksums are added.
#![no_main]

use kunci_replica::fuzzing::{log_file, sealed_record};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    match bytes.split_first() {
        Some((b's', record)) => sealed_record(record),
        Some((_, file)) => log_file(file),
        None => log_file(&[]),
    }
});
