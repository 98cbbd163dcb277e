# shellcheck shell=bash source-path=SCRIPTDIR
# The archive, the deb and the image for ARM Linux, under qemu. `kunci` on the PATH is the program for x86-64.
# shellcheck source=machine.sh
source "$REPO/tests/root/packages/machine.sh"
trap '(($? == 0)) || { container_logs; find . -name "*.log" -exec tail --verbose -n 30 {} +; }' EXIT

mkdir arm
tar -xzf ./*-linux-aarch64.tar.gz -C arm --strip-components 1
arm=$PWD/arm/bin/kunci

# emulating EMULATOR COMMAND…     Run in a user namespace: Linux starts that namespace's ARM programs with the emulator meanwhile.
cat >emulating <<'END'
set -e
mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc ||
    { echo "error: a user namespace has no binfmt_misc of its own here: use Linux 6.7 or later" >&2 && exit 1; }
echo "$(cut -d: -f1-6 /usr/lib/binfmt.d/qemu-aarch64.conf):$(command -v "$1"):PF" >/proc/sys/fs/binfmt_misc/register
exec "${@:2}"
END

readme_job() {
    # `kunci exec` needs PR_SET_CHILD_SUBREAPER, which Debian 12's qemu lacks.
    PATH=${arm%/*}:$PATH unshare --map-root-user --mount bash emulating qemu-execve-aarch64 \
        bash "$REPO/examples/twenty-writers.sh" | tee writers
    grep -q '^verdict: exact:' writers
}

deb() {
    overlay /usr/bin /usr/share /lib/systemd /var/log
    dpkg --add-architecture arm64
    dpkg --no-triggers --install "$PACKAGES"/*_arm64.deb
    is "$(dpkg-query --show --showformat '${Architecture} ${db:Status-Status}' kunci)" "arm64 installed"
    cmp /usr/bin/kunci "$arm"
    # As the systemd unit does it.
    install -d -o kunci -g kunci /var/lib/kunci
    setpriv --reuid kunci --regid kunci --clear-groups qemu-aarch64-static /usr/bin/kunci server --config /etc/kunci/kunci.toml 2>deb.log &
    qemu-aarch64-static /usr/bin/kunci cluster form --open --retry-timeout 1m
    qemu-aarch64-static /usr/bin/kunci acquire from-deb --owner me
    is_held from-deb
    kill $!
    wait $!
}

image() {
    local built loaded
    built=$(podman build --quiet --format docker --build-arg TARGETARCH=arm64 - <./*-image-tree.tar.gz)
    is_in_image "$built" "$arm"
    loaded=$(podman pull --quiet --arch arm64 "oci-archive:$(echo ./*-image.tar)")
    is_in_image "$loaded" "$arm"

    # The map gives the container a user namespace, which gets the emulator before the entry point runs.
    podman create --name arm --uidmap 0:0:65536 --publish 127.0.0.1:7400:7400 "$loaded" server --without-tls --without-access
    podman init arm
    nsenter --user --target "$(podman inspect --format '{{.State.Pid}}' arm)" unshare --mount \
        bash emulating qemu-aarch64-static sh -c 'touch registered && exec sleep infinity' &
    eventually test -e registered
    podman start arm
    podman exec arm kunci cluster form --open --retry-timeout 1m
    podman exec arm kunci acquire from-image --owner me
    is_held from-image
    eventually is_healthy arm
    podman stop arm
}

# These take the id of a node of the mixed cluster first. Node 3 is the ARM one.
start() { "${@:2}" server --config "127.0.0.1$1/kunci.toml" --protocols http,native,redis 2>>"node-$1.log" & }
http() { curl -sS --fail-with-body --noproxy '*' --cacert ca.pem --oauth2-bearer "$(<admin.token)" "https://127.0.0.1$1:7400$2" "${@:3}"; }
redis() { REDISCLI_AUTH=$(<admin.token) redis-cli --tls --cacert ca.pem -h "127.0.0.1$1" -p 7400 "${@:2}"; }
metric() { http "$1" /metrics | sed -n "s/^kunci_$2 //p"; }
exceeds() { (($(metric "$1" "$2") > $3)); }
lead() { kunci cluster transfer "$1" && exceeds "$1" leads 0; }

# use NODE PREFIX     Leaves locks, a session and the keys of scripts, all decided by this node.
use() {
    local secret session
    eventually lead "$1"
    kunci acquire "$2/one" "$2/zwölf" --owner me --ttl 10m
    qemu-aarch64-static "$arm" acquire "$2/pool" --permits 2/5 --ttl 10m
    kunci exec "$2/released" -- true
    secret=$(head -c 16 /dev/urandom | basenc --base64url | tr -d =)
    session=$(http "$1" /sessions --json '{"clientId": "me", "ttlMs": 600000, "secret": "'"$secret"'"}' | jq .sessionId)
    http "$1" "/locks/$2%2Fsession/acquire" --json '{"clientId": "me", "sessionId": '"$session"', "sessionSecret": "'"$secret"'"}'
    is_held "$2/session"

    # Processors differ in the sign of a char and in how they convert and round numbers.
    local script='redis.call("set", KEYS[1], cjson.encode({string.byte("\200"), bit.tohex(-2), string.format("%x %.17g", -1, 0.1 * 3)}))'
    is "$(redis "$1" EVAL "$script return redis.call('get', KEYS[1])" 1 "$2/key")" '[200,"fffffffe","ffffffffffffffff 0.30000000000000004"]'
    # A script's error unwinds the interpreter's stack, with code that each processor has for itself.
    is "$(redis "$1" EVAL 'return select(2, pcall(error, "caught", 0))' 0)" caught
    [[ $(redis "$1" EVAL 'redis.call("incr", KEYS[1]) error("on purpose")' 1 "$2/counter") == ERR*'on purpose'* ]]
    is "$(redis "$1" GET "$2/counter")" 1
    [[ $(redis "$1" EVAL 'while true do end' 0) == *'the script takes more than'* ]]
}

# Nodes compare their digests once a minute, if the state changes.
has_compared() { kunci exec change -- true && exceeds "$1" digests_compared_total "$2"; }

mixed_cluster() {
    local node prefix compared=()
    local -x KUNCI_ELECTION_TIMEOUT_MS=2000
    kunci cert cluster 127.0.0.1{1,2,3} >/dev/null
    export KUNCI_ENDPOINTS=127.0.0.11:7400,127.0.0.12:7400 KUNCI_CA_FILE=ca.pem
    for node in 1 2; do start "$node" kunci; done
    kunci cluster form --access-token-file node.token --admin-token-file admin.token --retry-timeout 1m
    export KUNCI_ACCESS_TOKEN_FILE=admin.token
    use 1 snapshot

    echo "the ARM node joins by a snapshot, which takes 64 MiB of log"
    printf '%16000s' '' | redis 1 -r 4500 -x SETEX filler 600 >/dev/null
    for node in 1 2; do eventually exceeds "$node" snapshot_index 0; done
    start 3 qemu-aarch64-static "$arm"
    eventually http 3 /livez
    kunci cluster add 127.0.0.13:7401 --retry-timeout 1m
    exceeds 3 snapshots_received_total 0

    echo "it follows, and then leads"
    use 1 following
    use 3 leading
    for prefix in snapshot following; do is_held "$prefix/session"; done

    echo "the digests are equal"
    # A digest from before the last change is reported within three seconds, and must not count.
    sleep 5
    for node in 1 2 3; do compared[node]=$(metric "$node" digests_compared_total); done
    for node in 3 2 1; do
        eventually has_compared "$node" "${compared[node]}"
        is "$(metric "$node" digests_differed_total)" 0
    done
}

for part in readme_job deb image mixed_cluster; do
    step "$part"
    "$part"
done
