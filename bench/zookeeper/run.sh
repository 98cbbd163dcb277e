#!/usr/bin/env bash
# Builds the Curator program, and measures it on ZooKeeper and on kunci. --help lists the options.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
libraries=$here/../libraries
built=$(cd "$here/../.." && pwd)/target/libraries/zookeeper

if ! cmp --silent "$libraries/java/pom.xml" "$built/fetched"; then
    rm -rf "$built"
    mkdir -p "$built"
    cp "$libraries/java/pom.xml" "$built"
    mvn --batch-mode --quiet --file "$built/pom.xml" dependency:copy-dependencies -DoutputDirectory=jars >&2
    mv "$built/pom.xml" "$built/fetched"
fi
javac -proc:none -cp "$built/jars/*" -d "$built/classes" "$here/Driver.java"
PYTHONPATH=$libraries:$here/../../tests/bed/python exec python3 -B "$here/compare.py" "$@"
