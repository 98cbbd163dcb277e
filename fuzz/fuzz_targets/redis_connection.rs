//! Fuzzes the parser of Redis commands. It must not panic, must keep its limits, and must not depend on how bytes are split.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| kunci_compat::redis::fuzzing::connection(bytes));
