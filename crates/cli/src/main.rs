//! The `kunci` program.
//!
//! Its code is in a library, because cargo compiles a library beside its dependencies and a program only after them.

use std::process::ExitCode;

/// Nodes and clients often free memory on another thread than the one that allocated it, which is slow with the
/// system's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    kunci_cli::main()
}
