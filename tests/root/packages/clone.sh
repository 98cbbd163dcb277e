# shellcheck shell=bash source-path=SCRIPTDIR
# Makes each package of `cargo xtask package` from a dynamically linked program, installs it by the page's commands, and takes a lock.
# machine.sh changes HOME.
export CARGO_HOME=${CARGO_HOME:-$HOME/.cargo} RUSTUP_HOME=${RUSTUP_HOME:-$HOME/.rustup}
# shellcheck source=machine.sh
source "$REPO/tests/root/packages/machine.sh"
export CARGO_TARGET_DIR=$PWD/target CARGO_NET_OFFLINE=true BUILDAH_FORMAT=docker
image=$("$PROGRAM" -V | tr ' ' :)
[[ $(readelf --program-headers "$PROGRAM") == *INTERP* ]] || fail "$PROGRAM is static: expected a program that cargo builds by default"

# An optimised build takes too long, so xtask gets a cargo that only reports PROGRAM as built.
cat >"$SANDBOX/cargo" <<'END'
#!/bin/sh
touch "$SANDBOX/built"
jq --null-input --compact-output '{executable: null}, {executable: env.PROGRAM}, {reason: "build-finished"}'
END
chmod +x "$SANDBOX/cargo"
cargo() { CARGO=$SANDBOX/cargo "$XTASK" "${@:2}"; }
docker() { podman "$@"; }

takes_a_lock() {
    "$1" server --data "$(mktemp -d)" --listen 127.0.0.1:7460 --peer 127.0.0.1:7461 &
    "$1" cluster form --open --endpoints 127.0.0.1:7460 --retry-timeout 1m
    is "$("$1" exec job --endpoints 127.0.0.1:7460 --retry-timeout 1m -- echo held)" held
    kill $! && wait $!
}

echo "a file that isn't the program is refused, and a missing tool is reported before the build"
fails_with "can't be read" cargo xtask package wheel --program missing
fails_with "is a script" cargo xtask package wheel --program "$REPO/packaging/npm/kunci.bin"
fails_with "doesn't run here" cargo xtask package wheel --program "$REPO/LICENSE-MIT"
fails_with "calls itself '-V'" cargo xtask package wheel --program /bin/echo
fails_with "contains no program" cargo xtask package chart --program "$PROGRAM"
mkdir only-git
ln -s "$(type -P git)" only-git
without_tools() { PATH=$PWD/only-git "$@"; }
fails_with "apt-get install dpkg-dev" without_tools cargo xtask package deb
fails_with "Python 3.11" without_tools cargo xtask package image

echo "a script that is interrupted while it writes its last package leaves no file"
stage_stand_in
cc -shared -fPIC -o interrupt.so "$REPO/tests/root/packages/interrupt.c"
# interrupt ENDING COMMAND…
interrupt() {
    for signal in INT TERM; do
        LD_PRELOAD=$PWD/interrupt.so FILE_PATTERN="$PWD/out*$1" SIGNAL=$(kill -l $signal) \
            fails_with "interrupted a write" env --default-signal setsid --wait "${@:2}" out "${image#*:}"
        is "$(find out* -type f)" ""
    done
}
interrupt "-linux-*.tar.gz" "$REPO/packaging/archive" "$SANDBOX/programs"
interrupt .deb "$REPO/packaging/deb" "$SANDBOX/programs"
interrupt -image.tar "$REPO/packaging/image" "$SANDBOX/programs"
interrupt -chart.tgz "$REPO/packaging/chart"
interrupt .whl python3 "$REPO/packaging/wheels.py" "$SANDBOX/programs"
interrupt "-cli-[0-9]*.tgz" python3 "$REPO/packaging/npm.py" "$SANDBOX/programs"

install -D "$PROGRAM" ~/.cargo/bin/kunci
page "Pack a program that is already built"
[[ ! -e $SANDBOX/built ]] || fail "cargo was asked to build"
is "$(find target/packaged* -type f | wc -l)" 1
tar -xzf target/packaged/*.tar.gz
takes_a_lock ./kunci-*/bin/kunci
grep -q '^openraft ' kunci-*/share/doc/kunci/THIRD-PARTY.txt

page "Make the image"
is_in_image "$image" "$PROGRAM"
echo "the image has Docker's format throughout, because some registries refuse a mixture"
is "$(tar -xOf target/packaged/*-image.tar --wildcards 'blobs/*' | grep -aoP '"mediaType": "application/vnd\.\K\w+' | sort -u)" docker
echo "a node runs in the image, and a client in it resolves the node's name by /etc/hosts and by DNS"
podman network create locks
podman run --detach --name node --network locks --volume data:/var/lib/kunci "$image" server --without-tls --without-access
podman exec node kunci cluster form --open --endpoints localhost:7400 --retry-timeout 1m
eventually is_healthy node
podman run --rm --network locks "$image" exec job --endpoints http://node:7400 --retry-timeout 1m -- kunci --version
podman rm --force node

echo "podman builds the same files and settings from the Dockerfile"
describe() {
    podman image inspect "$1" | jq --sort-keys '.[0] | {Os, Architecture, Config, Healthcheck}
        | del(.Config.Labels["io.buildah.version", "org.opencontainers.image.version", "org.opencontainers.image.source"])'
    (cd "$(podman image mount "$1")" && find . -mindepth 1 -printf '%p %M %U:%G\n' -type f -exec cksum {} + | sort)
}
podman build --quiet --layers=false --tag built - <target/packaged/kunci-"${image#*:}"-image-tree.tar.gz
describe "$image" >ours
describe built >podmans
diff ours podmans

page "Make the wheel"
twine check --strict target/packaged/python/*.whl
python3 -m wheel unpack target/packaged/python/*-none-linux_"$(uname -m)".whl
takes_a_lock target/venv/bin/kunci

page "Make the npm packages"
takes_a_lock target/project/node_modules/.bin/kunci

page "Make the chart"
tar -tzf target/packaged/*-chart.tgz kunci/Chart.yaml

overlay /usr/{bin,lib,share} /var/{cache,log}
# Only time would be spent on reading the lists of other packages, and on indexing the manual pages.
rm -rf /var/lib/apt/lists/* /var/lib/man-db/auto-update
page "Make the deb"
[[ $(dpkg-query --show --showformat '${Depends}' kunci) == 'adduser, libc6 (>= '*libstdc++6* ]] || fail "the deb names no libraries"
takes_a_lock /usr/bin/kunci
