//! The bytes of a Redis client: the same commands wherever they are cut, each within its bounds, and never a panic.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| kunci_compat::redis::fuzzing::connection(bytes));
