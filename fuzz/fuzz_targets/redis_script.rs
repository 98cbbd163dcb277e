//! Fuzzes Redis scripts. A script is refused, or it ends within its limits and changes no lease. It must not panic.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &[u8]| {
    kunci_compat::redis::fuzzing::script(text);
});
