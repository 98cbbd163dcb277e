//! A script of a Redis client: refused, or it ends within its bounds and writes to no lease; never a panic.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &[u8]| {
    kunci_compat::redis::fuzzing::script(text);
});
