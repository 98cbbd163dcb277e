#!/usr/bin/env bash
# Runs a README's install command in the current directory. The one with KUNCI_REPO installs the last commit.
#
#   install.sh README KUNCI_REPO|KUNCI_DIST
set -euo pipefail
repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../../.." && pwd)
command=$(awk -v variable="$2" '/^```/ { if (shell && index(block, variable)) print block; shell = /sh$/; block = ""; next }
    { block = block $0 "\n" }' "$1")
KUNCI_REPO=file://$repo KUNCI_DIST=$repo/target/sdk/go/dist bash -c "${command:?$1 has no command with $2}"
