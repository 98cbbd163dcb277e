# shellcheck shell=bash source-path=SCRIPTDIR
# Installs the Go module, the jars and the crates by their READMEs' commands, and takes a lock with each README's first example.
# What else they need comes from the caches that `cargo xtask sdk` has filled.
# shellcheck source=user.sh
source "$REPO/tests/root/packages/user.sh"

with_go() {
    local readme=sdk/go/README.md
    # Go's index would remember which files this version had at an earlier run. With -race, the standard library is already built.
    export GOMODCACHE=/run/modules GOPROXY=off GOTOOLCHAIN=local GODEBUG=goindex=0 GOFLAGS=-race
    go mod init example
    block $readme Install sh 2 | KUNCI_DIST=$RELEASE/go bash -e
    block $readme "A first lock" go >main.go
    go run .
}

with_java() {
    local readme=sdk/java/README.md repository=/run/home/.m2/repository
    mkdir -p "$repository" src/main/java
    find "$REPO/target/sdk/java/repository" -mindepth 1 -maxdepth 1 ! -name kunci -exec cp -R -t "$repository" {} +
    block $readme Install sh 2 | (cd "$RELEASE" && HOME=/run/home bash -e)
    block $readme Install xml | sed "/The README's dependencies/r /dev/stdin" "$REPO/sdk/java/installed/pom.xml" >pom.xml
    block $readme "A first lock" java >src/main/java/FirstLock.java
    MAVEN_OPTS=-XX:TieredStopAtLevel=1 mvn --batch-mode --quiet --offline -Dmaven.repo.local="$repository" compile
    java -cp "target/classes:$(echo "$repository"/kunci/kunci-client/*/*[0-9].jar)" FirstLock
}

with_rust() {
    local readme=crates/client/README.md
    # These are the settings of sdk/rust/check.sh, which has built the dependencies.
    RUSTUP_TOOLCHAIN=$(cd "$REPO" && rustup show active-toolchain | cut -d' ' -f1)
    export RUSTUP_TOOLCHAIN CARGO_TARGET_DIR=$REPO/target CARGO_PROFILE_DEV_DEBUG=false CARGO_NET_OFFLINE=true
    cargo init --vcs none --name first-lock
    cp "$REPO/Cargo.lock" .
    block $readme Install sh 2 | KUNCI_CRATES=$RELEASE/crates bash -e
    tar -xmf "$RELEASE"/crates/kunci-fence-*.crate -C vendor
    cargo add --path vendor/kunci-fence-*
    block $readme "A first lock" rust >src/main.rs
    cargo run
}

archived_program linux-x86_64 | install /dev/stdin /run/bin/kunci
for language in go java rust; do
    step "$language"
    start_node /run/bin/kunci
    mkdir "$language"
    (cd "$language" && "with_$language")
    is "$(/run/bin/kunci history orders/42 | grep -oE 'granted|released')" $'granted\nreleased'
    stop_node
done
