#!/usr/bin/env bash
# Installs the Rust library (crates/client) into new projects by its README's commands, and runs the README's first example.
set -euo pipefail
repo=$(cd "$(dirname "$0")/../.." && pwd)
kunci=$(realpath "${KUNCI_BIN:-$repo/target/debug/kunci}")
cd "$repo"
# The toolchain is the oldest that the crate supports. With these settings, `cargo test` has built most dependencies.
RUSTUP_TOOLCHAIN=$(rustup show active-toolchain | cut -d' ' -f1)
export RUSTUP_TOOLCHAIN CARGO_TARGET_DIR=$repo/target CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0 CARGO_TERM_QUIET=true
export KUNCI_REPO=$repo/target/sdk/rust/repo KUNCI_CRATES=$repo/target/package
projects=$(mktemp -d)
trap 'rm -rf "$projects"' EXIT

# block LANGUAGE N: the README's Nth block in that language.
block() {
    awk -v fence='```'"$1" -v n="$2" '/^```/ { inside = $0 == fence && ++seen == n; next } inside' "$repo/crates/client/README.md"
}

cargo package --locked --no-verify --allow-dirty --package=kunci-{types,process,api,tls,client,fence}
# The checkout may be shallow, or have changes that aren't committed.
rm -rf "$KUNCI_REPO"
git init --quiet "$KUNCI_REPO"
git --git-dir "$KUNCI_REPO/.git" --work-tree . add .
git -C "$KUNCI_REPO" -c user.name=check -c user.email=check@example.com commit --quiet --no-gpg-sign --message copy

# The server exits with this script, which holds its standard input.
coproc server { "$kunci" test-server; }
IFS='"' read -r _ _ _ endpoint _ <&"${server[0]}"

for way in 1 2; do
    cargo new --vcs none "$projects/first-lock-$way"
    cd "$projects/first-lock-$way"
    # A new release of a dependency must not decide the result.
    cp "$repo/Cargo.lock" .
    bash -ec "$(block sh $way)"
    block rust 1 >src/main.rs
    KUNCI_ENDPOINTS=$endpoint cargo run | grep '^fencing token [1-9]'
done
