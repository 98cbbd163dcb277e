# shellcheck shell=bash source-path=SCRIPTDIR
# What choice.sh, libraries.sh, npm.sh and python.sh share: a user's empty project outside the checkout, and what the user does with the program.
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

# start_node COMMAND…     The node listens at the default address until the part ends, or until stop_node.
start_node() {
    (cd "$(mktemp -d)" && exec "$@" server) &
    node_pid=$!
    eventually curl --silent --fail 127.0.0.1:7400/readyz
}
stop_node() { kill "$node_pid" && wait "$node_pid"; }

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
