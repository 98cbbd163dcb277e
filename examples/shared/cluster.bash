# A cluster of three nodes on this machine, for the scripts in examples/. To be sourced, with the example's name:
#
#   source "$(dirname "${BASH_SOURCE[0]}")/shared/cluster.bash" fleet-job
#
# Then `start_cluster` starts the cluster and sets KUNCI_ENDPOINTS; $directory is a temporary directory. When the script ends, so
# does everything that it started through `start` or `start_cluster`.
#
# Needs bash, coreutils, and either `kunci` and the example on the PATH or cargo to build them.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
if ! command -v kunci >/dev/null || ! command -v "$1" >/dev/null; then
    echo "==> cargo build (once; a few minutes)"
    (cd "$root" && cargo build --locked --package kunci-cli --package kunci-client --bin kunci --example "$1")
    target=${CARGO_TARGET_DIR:-$root/target}
    PATH=$target/debug:$target/debug/examples:$PATH
fi

directory=$(mktemp -d)
cluster=
# The user's own settings must not reach these nodes.
unset "${!KUNCI_@}"

clean_up() {
    local code=$? node pid
    trap - EXIT
    for pid in $(jobs -pr); do [[ $pid == "$cluster" ]] || kill_now "$pid"; done
    # A process that is stopped by a signal can't exit until it is continued.
    for node in 0 1 2; do kill -CONT "$(node_pid "$node")" 2>/dev/null || true; done
    if [[ -n $cluster ]]; then
        kill -TERM "$cluster" 2>/dev/null || true
    fi
    wait 2>/dev/null || true
    rm -rf "$directory"
    exit "$code"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

give_up() {
    tail -n 20 "$directory"/*.log "$directory"/nodes/*/log >&2 2>/dev/null || true
    echo "error: $1" >&2
    exit 1
}

# A limit in seconds that only ends a step that hangs.
readonly HANG=120

# wait_until SECONDS WHAT COMMAND…: repeats the command until it succeeds.
wait_until() {
    local seconds=$1 what=$2
    local -i end=$((${EPOCHREALTIME/./} + seconds * 1000000))
    shift 2
    until "$@" >/dev/null 2>&1; do
        ((${EPOCHREALTIME/./} < end)) || give_up "not so within $seconds s: $what"
        sleep 0.05
    done
}

# start NAME COMMAND…: runs it in the background; its output goes to $directory/NAME.log, its process id is $started.
start() {
    local name=$1
    shift
    "$@" >"$directory/$name.log" 2>&1 &
    started=$!
}

# must_end SECONDS CODE PROCESS WHAT: waits until the process exits, and requires that exit code.
must_end() {
    local code=0
    wait_until "$1" "$4 ends" has_ended "$3"
    wait "$3" || code=$?
    ((code == $2)) || give_up "$4 ended with $code, expected $2"
}
has_ended() { ! kill -0 "$1" 2>/dev/null; }

# Suppresses the shell's message about the killed process.
kill_now() {
    kill -9 "$1" 2>/dev/null || true
    wait "$1" 2>/dev/null || true
}

node_pid() { cat "$directory/nodes/node-$1/pid" 2>/dev/null; }

# The index of the leader, from 0, as any node reports it.
leader() {
    local node address
    for node in 0 1 2; do
        address=127.0.0.1:$((port + 10 * node))
        address=$(kunci cluster status --endpoints "$address" 2>/dev/null | grep -w leader | grep -o '127[0-9.]*:[0-9]*' |
            head -n 1)
        if [[ -n $address ]]; then
            echo $(((${address##*:} - port) / 10))
            return
        fi
    done
    return 1
}

kill_leading_node() {
    local node
    wait_until "$HANG" "a node leads" leader
    node=$(leader)
    kill -9 "$(node_pid "$node")"
    echo "==> killed node-$node, which led the cluster"
}

# Below the ports that the kernel hands out to clients.
start_cluster() {
    for ((port = 20000 + $$ % 9000; ; port += 30)); do
        : >"$directory/cluster.log"
        kunci dev-cluster --data "$directory/nodes" --base-port "$port" >"$directory/cluster.log" 2>&1 &
        cluster=$!
        until grep -q 'is up' "$directory/cluster.log"; do
            if has_ended "$cluster"; then break; fi
            sleep 0.05
        done
        if ! has_ended "$cluster"; then break; fi
        if ! grep -q 'port [0-9]* is needed' "$directory/cluster.log" || ((port > 30000)); then
            give_up "the cluster doesn't start"
        fi
        rm -rf "$directory/nodes"
    done
    export KUNCI_ENDPOINTS=127.0.0.1:$port,127.0.0.1:$((port + 10)),127.0.0.1:$((port + 20))
    echo "==> a cluster of three nodes: $KUNCI_ENDPOINTS"
}

# tokens_grow FILE: the fencing tokens, the first word of each line, never go back.
tokens_grow() {
    cut -d' ' -f1 "$1" | sort --check=quiet -n || give_up "somebody wrote under an older token: $(cat "$1")"
}
