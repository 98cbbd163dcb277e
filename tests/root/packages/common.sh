# What the scenarios share: running a section of a page of the docs, and waiting.
set -eEuo pipefail
trap 'echo "error: line $LINENO of ${BASH_SOURCE[0]##*/} failed: $BASH_COMMAND" >&2' ERR
unset "${!KUNCI_@}"

sudo() { "$@"; }

fail() {
    echo "error: $*" >&2
    exit 1
}

# Repeats a command until it succeeds. Only a failure waits this long.
eventually() {
    local until=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < until)) || "$@" || fail "still failing after two minutes: $*"
        sleep 0.2
    done
}

step() { echo "[$SECONDS s] $*"; }
is() { [[ $1 == "$2" ]] || fail "expected '$2', found '$1'"; }
has_said() { [[ $(tr -s ' ' <"$1") == *${2//…/*}* ]]; }
is_held() { [[ $(kunci status "$1" --json) == *'"holder":"me"'* ]]; }
token() { kunci exec tokens --retry-timeout 1m -- printenv KUNCI_FENCING_TOKEN; }
has_platform() { compgen -G "$PACKAGES/kunci-*-$1.tar.gz" >/dev/null; }
archived_program() { tar -xzOf "$PACKAGES"/kunci-*-"$1".tar.gz --wildcards '*/bin/kunci'; }

# fails_with TEXT COMMAND…
fails_with() {
    ! "${@:2}" >"$SANDBOX/said" 2>&1 || fail "'${*:2}' succeeded"
    has_said "$SANDBOX/said" "$1" || fail "expected '$1', found: $(<"$SANDBOX/said")"
}

# Fills $SANDBOX/programs for the packaging scripts, with a small program that starts PROGRAM and is packed much faster.
stage_stand_in() {
    local staged
    staged=$SANDBOX/programs/linux-$(uname -m)
    mkdir -p "$staged"
    echo notices >"$staged/THIRD-PARTY.txt"
    cc -x c -include stdlib.h -include unistd.h -o "$staged/kunci" - <<<'int main(int _, char **all) { return execv(getenv("PROGRAM"), all); }'
}

# page HEADING [FILE]     FILE is a path from the repository's root, by default docs/install.md
# Runs the commands below a heading, up to the next one, in this shell. Each line of output that the page shows has to be in what the
# command wrote, with … for any text. A command that ends in & goes on in the background, and its lines are waited for.
# A command whose prompt names a machine goes to the scenario's `ssh`.
page() {
    local file=${2:-docs/install.md} lines line said retry
    mapfile -t lines < <(awk -v wanted="$1" '
        /^#+ / && !block { here = (substr($0, index($0, " ") + 1) == wanted) }
        /^```/ { block = ($0 == "```console"); next }
        here && block' "$REPO/$file")
    ((${#lines[@]} > 0)) || fail "$file has no commands below '$1'"
    for line in "${lines[@]}"; do
        [[ ! $line =~ ^([a-z0-9]+)\$\ (.*) ]] || line="\$ ssh ${BASH_REMATCH[1]} ${BASH_REMATCH[2]@Q}"
        if [[ $line == '$ '* ]]; then
            step "$line"
            line=${line#$ } said=$SANDBOX/said retry=()
            [[ $line != *' &' ]] || said=$(mktemp "$said.XXXXXX") retry=(eventually)
            eval "$line" >"$said" 2>&1 </dev/null || fail "'$line' failed: $(<"$said")"
        else
            ("${retry[@]}" has_said "$said" "$line") || fail "expected '$line', found: $(<"$said")"
        fi
    done
}
