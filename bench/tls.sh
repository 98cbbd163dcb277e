#!/usr/bin/env bash
# What TLS and access cost: `kunci bench` against three nodes on this machine, with and without them in alternating rounds,
# and the handshakes that one node makes in a second. Needs an optimised `kunci` and `openssl` on the PATH, and ports 7600 to
# 7621. Data directories are made below the current directory, which should be on a disk. Let nothing else run.
set -euo pipefail

readonly ROUNDS=${ROUNDS:-3} SECONDS_EACH=${SECONDS_EACH:-5} LEADER=127.0.0.1:7600
unset "${!KUNCI_@}"
directory=$(mktemp -d "$PWD/bench-tls.XXXXXX")
nodes=()
trap 'stop_cluster; rm -rf "$directory"' EXIT
cd "$directory"

# Starts three nodes, `plain` or with `tls` and access required, and sets `client` to the options that reach them.
start_cluster() {
    local id port settings=() init=(--open)
    client=(--endpoints "$LEADER")
    for id in 1 2 3; do
        port=$((7590 + 10 * id))
        [[ $1 == plain ]] || settings=(--{tls,peer}-cert="node-$id.pem" --{tls,peer}-key="node-$id.key" --{peer,client}-ca=ca.pem)
        kunci server --wait-for-cluster --data "data-$id" --listen "127.0.0.1:$port" --peer "127.0.0.1:$((port + 1))" \
            --log-level error "${settings[@]}" &
        nodes+=($!)
    done
    sleep 1
    [[ $1 == plain ]] || client+=(--ca ca.pem) init=(--admin-token-file admin.token)
    kunci cluster init "${client[@]}" "${init[@]}"
    [[ $1 == plain ]] || client+=(--access-token-file admin.token)
    kunci cluster add 127.0.0.1:7611 "${client[@]}"
    kunci cluster add 127.0.0.1:7621 "${client[@]}"
} >&2

stop_cluster() {
    ((${#nodes[@]} == 0)) || kill "${nodes[@]}"
    wait
    nodes=()
    rm -rf data-?
}

operations_per_second() {
    kunci bench acquire-release --clients "$1" --warm-up 1s --duration "${SECONDS_EACH}s" "${client[@]}" |
        sed -n 's/.* operations, \([0-9]*\).* per second.*/\1/p'
}

leader_cpu_us() {
    awk -v hertz="$(getconf CLK_TCK)" '{ printf "%d\n", ($14 + $15) * 1e6 / hertz }' "/proc/${nodes[0]}/stat"
}

# One row: its name, then the options of four clients that connect again and again.
handshakes() {
    local began=${EPOCHREALTIME/[.,]/} cpu count
    cpu=$(leader_cpu_us)
    count=$(for _ in 1 2 3 4; do openssl s_time -connect "$LEADER" -new -time "$SECONDS_EACH" "${@:2}" & done |
        grep -o '[0-9]* connections in [0-9]* real' | awk '{ sum += $1 } END { print sum }')
    echo "| $1 | $((count * 1000000 / (${EPOCHREALTIME/[.,]/} - began))) | $((($(leader_cpu_us) - cpu) / count)) µs |"
}

median() { sort -n "$1" | sed -n "$((ROUNDS / 2 + 1))p"; }
spread() { sort -n "$1" | sed -n '1p;$p' | paste -s | sed 's/\t/ to /'; }

{
    kunci cert ca
    for id in 1 2 3; do kunci cert node "$id" --host 127.0.0.1; done
    kunci cert client bench
} >&2

for _ in $(seq "$ROUNDS"); do
    for kind in plain tls; do
        start_cluster "$kind"
        for callers in 1 64 512; do operations_per_second "$callers" >>"$kind-$callers"; done
        stop_cluster
    done
done
start_cluster tls

echo "| callers | operations a second, plain | with TLS and access | of plain |"
echo "| ---: | ---: | ---: | ---: |"
for callers in 1 64 512; do
    plain=$(median "plain-$callers") tls=$(median "tls-$callers")
    echo "| $callers | $plain ($(spread "plain-$callers")) | $tls ($(spread "tls-$callers")) | $((100 * tls / plain)) % |"
done
echo
echo "| the client shows | handshakes a second | processor time of the node for each |"
echo "| --- | ---: | ---: |"
handshakes "no certificate"
handshakes "a certificate" -cert client-bench.pem -key client-bench.key
