# A machine with podman, the release's files and an installed kunci. A scenario sources this first, because it starts the scenario again.
source "$REPO/tests/root/packages/common.sh"

hierarchies=$(findmnt --types cgroup,cgroup2 --noheadings --raw --output TARGET,FSTYPE,FS-OPTIONS)

# Outside: podman leaves control groups behind, so the scenario gets a group below ours in each hierarchy, and sees only those.
if [[ ${1:-} != inside ]]; then
    groups=()
    trap 'for group in "${groups[@]}"; do eventually find "$group" -depth -type d -delete; done' EXIT
    while read -r hierarchy type _; do
        ours=$(grep -rlsx --include=cgroup.procs $$ "$hierarchy" || true)
        [[ -n $ours ]] || fail "podman needs control groups, and this process is in none below '$hierarchy'"
        ours=${ours%/*}
        groups+=("$(mktemp --directory "$ours/kunci-packages-XXXXXX")")
        [[ $type == cgroup2 || ! -e $ours/cpuset.cpus ]] || cp "$ours"/cpuset.{cpus,mems} "${groups[-1]}"
    done <<<"$hierarchies"
    (
        for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
        # shellcheck disable=SC2016
        exec unshare --cgroup --pid --mount --ipc --fork --kill-child --mount-proc bash -c 'bash "$0" inside; exit' "$0"
    ) || exit
    exit
fi

while read -r hierarchy type options; do
    umount "$hierarchy"
    mount -t "$type" -o "$options" "$type" "$hierarchy"
done <<<"$hierarchies"
# The scenario's own control group weighs as much as one process. On a busy machine, that starves its nodes of heartbeats.
[[ ! -e /sys/fs/cgroup/cpu/cpu.shares ]] || echo 4096 >/sys/fs/cgroup/cpu/cpu.shares

# What is written to these directories from now on stays in the sandbox.
overlay() {
    local directory layer
    for directory; do
        layer=$SANDBOX/layers$directory
        mkdir -p "$layer"/{upper,scratch}
        mount -t overlay overlay -o "lowerdir=$directory,upperdir=$layer/upper,workdir=$layer/scratch" "$directory"
    done
}

# podman writes to most of these places, whatever its settings say.
overlay /etc /usr/local /var/lib
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs tmpfs /dev/shm
ip link set lo up

mkdir "$SANDBOX"/{downloads,tmp}
unset "${!DOCKER_@}" "${!CONTAINER_@}" XDG_{RUNTIME_DIR,CONFIG_HOME,CACHE_HOME}
export PATH=${PATH%%:*}:/usr/local/bin:$PATH HOME=$SANDBOX TMPDIR=$SANDBOX/tmp
# No systemd runs here to repeat health checks, so the scenarios call is_healthy.
export DISABLE_HC_SYSTEMD=true
export CONTAINERS_CONF=$SANDBOX/containers.conf CONTAINERS_STORAGE_CONF=$SANDBOX/storage.conf
cat >"$CONTAINERS_CONF" <<END
[containers]
# podman's own limits are higher than root may set on some machines.
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
pids_limit = 0
http_proxy = false
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "$SANDBOX/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
END
cat >"$CONTAINERS_STORAGE_CONF" <<END
[storage]
driver = "overlay"
graphroot = "$SANDBOX/storage"
runroot = "/run/containers/storage"
END

# is_in_image IMAGE PROGRAM
is_in_image() { cmp "$(podman image mount "$1")/usr/bin/kunci" "$2"; }
# Runs a container's health check without its timeout, which a slow machine would miss.
is_healthy() { podman container inspect "$1" | jq -r '.[0].Config.Healthcheck.Test[1:][]' | xargs podman exec "$1"; }

container_logs() { podman ps --all --quiet | xargs --no-run-if-empty --max-args=1 podman logs --names --tail 30; }
trap '(($? == 0)) || container_logs' EXIT

cd "$SANDBOX/downloads"
if [[ -n $PACKAGES ]]; then
    ln -s "$PACKAGES"/*.tar* .
    if has_platform linux-x86_64; then page "Any Linux"; else install "${PROGRAM:?}" /usr/local/bin/kunci; fi
fi
