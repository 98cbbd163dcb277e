# shellcheck shell=bash source-path=SCRIPTDIR
# What python.sh, npm.sh and libraries.sh share: a user's empty project outside the checkout, and what the user does with the program.
# shellcheck source=common.sh
source "$REPO/tests/root/packages/common.sh"
ip link set lo up

# The sandbox may be inside the checkout, whose files npm and cargo would find in the directories above a project.
mount --bind "$SANDBOX" /run
mkdir /run/{bin,home,project,tmp}
export RELEASE=$PACKAGES TMPDIR=/run/tmp
cd /run/project || exit

# Leaves on the PATH only these programs and what the checks use, and hides this machine's settings and caches.
keep_only() {
    local name
    ln -s "$(python3 -c 'import os, sys; print(os.path.realpath(sys.executable))')" /run/bin/python3
    for name in "$@" awk bash cat cmp curl cut echo grep gzip mkdir mktemp printenv rm sed sh sleep tar tr; do
        ln -s "$(type -P "$name")" /run/bin
    done
    ! name=$(command -v qemu-aarch64-static) || ln -s "$name" /run/bin
    unset PYTHONPATH NODE_PATH "${!PIP_@}" "${!npm_config_@}" "${!NPM_CONFIG_@}"
    export PATH=/run/bin HOME=/run/home PIP_CONFIG_FILE=/dev/null
}

# block FILE HEADING LANGUAGE [N]     Prints the first, or the Nth, block of code in that language below a heading.
block() {
    awk -v heading="## $2" -v fence='```'"$3" -v n="${4:-1}" '
        /^## / { here = $0 == heading }
        /^```/ { inside = here && $0 == fence && ++seen == n; next }
        inside { print }
        END { exit seen < n }' "$REPO/$1"
}

has_platform() { compgen -G "$PACKAGES/kunci-*-$1.tar.gz" >/dev/null; }
archived_program() { tar -xzOf "$PACKAGES"/kunci-*-"$1".tar.gz --wildcards '*/bin/kunci'; }

# start_node COMMAND…     The node listens at the default address until the part ends, or until stop_node.
start_node() {
    (cd "$(mktemp -d)" && exec "$@" server) &
    node_pid=$!
    eventually curl --silent --fail 127.0.0.1:7400/readyz
}
stop_node() { kill "$node_pid" && wait "$node_pid"; }

# check_program PLATFORM PROGRAM LICENCES     An installed program is that of the platform's archive, and has its licences.
check_program() {
    local file
    archived_program "$1" | cmp - "$2"
    [[ -x $2 ]] || fail "$2 isn't executable"
    for file in "$3"/{LICENSE-APACHE,LICENSE-MIT,THIRD-PARTY.txt}; do [[ -s $file ]] || fail "$file is missing"; done
    [[ $1 == linux-aarch64 ]] || return 0
    if command -v qemu-aarch64-static; then
        start_node qemu-aarch64-static "$2"
        is "$(qemu-aarch64-static "$2" acquire emulated | sed -n 1p)" "emulated is yours"
        stop_node
    else
        echo "warning: the program for $1 wasn't run: install qemu-user-static"
    fi
}

# Runs docs/tutorial.md with the `kunci` on the PATH.
tutorial() (
    cd "$(mktemp -d)" || exit
    # `page` compares with single spaces, has one terminal, and expects success.
    tr -s ' ' <"$REPO/docs/tutorial.md" | sed -E '
        s/^\$ kunci server$/$ start_node kunci/
        s/^\$ kunci dev-cluster .*/$ stop_node\n& \&/
        s/^\$ (kunci exec .* --try .*)/$ ! \1/' >tutorial.md
    local heading
    while read -r heading; do
        if [[ $heading == *'Use a library' ]]; then
            block docs/tutorial.md "$heading" python >ship.py
            block docs/tutorial.md "$heading" sh 1 | bash -e
            block docs/tutorial.md "$heading" sh 2 | PYTHONUNBUFFERED=1 bash -e >shipped
            is "$(cut -d' ' -f1 shipped | tr '\n' ' ')" "reserve charge ship reserve charge ship "
        else
            REPO=$PWD page "$heading" tutorial.md
        fi
    done <<<"$(sed -n 's/^## //p' tutorial.md)"
    kill $! && wait $!
)
