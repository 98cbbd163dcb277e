# shellcheck shell=bash
# What the shell scripts share. A script sets `out`, writes its packages into `made`, and calls `deliver` last, so that an interrupted
# script leaves no file. `programs` has a directory for each platform, with kunci and THIRD-PARTY.txt.
# shellcheck disable=SC2154
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export LC_ALL=C.UTF-8 TZ=UTC SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
umask 022

# A file is moved in one step only within a file system, so the directory to work in is below the one for the results.
mkdir -p "$out"
stage=$(mktemp -d "$out/.unfinished-XXXXXX") made=$stage/made
trap 'rm -rf "$stage"' EXIT
mkdir "$made"

deliver() {
    (cd "$made" && find . -type f -printf '%P\n') | sort | while read -r file; do
        mkdir -p "$(dirname "$out/$file")"
        mv "$made/$file" "$out/$file"
        echo "$out/$file"
    done
}

# archive FILE DIRECTORY TAR-ARGUMENT…
archive() {
    tar --create --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --mode=go=rX,u+rw \
        --directory "$2" "${@:3}" | gzip --no-name -6 >"$made/$1"
}

# Calls a function with each Linux platform that has a program, and with the name that Debian and images have for its processor.
for_each_linux() {
    [[ ! -d $programs/linux-x86_64 ]] || "$1" linux-x86_64 amd64
    [[ ! -d $programs/linux-aarch64 ]] || "$1" linux-aarch64 arm64
}

# Prints the path of a program's dynamic loader, and nothing for a static program.
loader_of() { readelf --program-headers "$1" | sed -n 's/.*program interpreter: \(.*\)]$/\1/p'; }

# install_manual DIRECTORY     Messages and alerts name its pages as docs/NAME.md.
install_manual() {
    install -m 644 -D -t "$1/docs" docs/*.md
    install -m 644 -D -t "$1/docs/how-to" docs/how-to/*.md
}

# install_below PLATFORM PREFIX     The completions and the manual pages are the same for all platforms.
# This machine's program writes them. Where that isn't among the programs, the variable PROGRAM names one.
install_below() {
    local share=$2/share kunci
    kunci=$programs/linux-$(uname -m)/kunci
    [[ -e $kunci ]] || kunci=${PROGRAM:?expected the path of a kunci that runs on this machine}
    install -D -t "$2/bin" "$programs/$1/kunci"
    mkdir -p "$share"/{doc/kunci,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
    "$kunci" completions bash >"$share/bash-completion/completions/kunci"
    "$kunci" completions zsh >"$share/zsh/vendor-completions/_kunci"
    "$kunci" completions fish >"$share/fish/vendor_completions.d/kunci.fish"
    "$kunci" man "$share/man/man1" 2>/dev/null
    gzip --no-name -9 "$share"/man/man1/*
    install -m 644 LICENSE-{APACHE,MIT} "$programs/$1/THIRD-PARTY.txt" "$share/doc/kunci"
    install_manual "$share/doc/kunci"
}
