#!/usr/bin/env bash
# Tests and builds the Java libraries, tries the installed jars, and leaves target/sdk/java/{dist,docs,names.txt,driver}.
set -euo pipefail
KUNCI_BIN=$(realpath "${KUNCI_BIN:-$(dirname "$0")/../../target/debug/kunci}")
export KUNCI_BIN
cd "$(dirname "$0")"
out=$(cd ../.. && pwd)/target/sdk/java
repository=$out/repository
client=$repository/kunci/kunci-client/0.1.0/kunci-client-0.1.0.jar
quick=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData)
rm -rf "$out"/{build,dist,docs,installed,driver*} "$repository/kunci"
mkdir -p "$out"

# Only a failed download is tried again, never a failed test.
maven() {
    for _ in 1 2 3; do
        MAVEN_OPTS="${MAVEN_OPTS:-} ${quick[*]}" mvn -B -ntp -U -Dmaven.repo.local="$repository" "$@" | tee "$out/maven.log" && return
        grep -qE 'Could not (transfer|resolve)|could not be resolved' "$out/maven.log" || break
    done
    return 1
}

if grep -rnw synchronized kunci-*/src/main; then
    echo "a monitor pins a virtual thread before JDK 24: use ReentrantLock" >&2
    exit 1
fi
maven install

cp -r installed "$out/installed"
cp examples/*.java "$out/installed/src/test/java"
awk -v project="$out/installed" -f installed/readme.awk README.md >"$out/installed/dependencies.xml"
sed "/The README's dependencies/r $out/installed/dependencies.xml" installed/pom.xml >"$out/installed/pom.xml"
maven -f "$out/installed/pom.xml" test

# This lists the files that need the same command with --replace.
find . -name '*.java' -exec java "${quick[@]}" -jar "$repository"/com/google/googlejavaformat/*/1.28.0/*-all-deps.jar \
    --dry-run --set-exit-if-changed {} +

libraries=$(find "$repository"/{org/{junit,apiguardian,jspecify,springframework},net/javacrumbs} -name '*.jar' | paste -sd: -)
javadoc "${quick[@]/#/-J}" -quiet -Xdoclint:all,-missing -Werror -encoding UTF-8 -notimestamp -windowtitle kunci \
    -cp "$libraries" -sourcepath "$(printf '%s\n' kunci-*/src/main/java | paste -sd: -)" -subpackages kunci -d "$out/docs"

javac "${quick[@]/#/-J}" -Xlint:all -Werror -encoding UTF-8 -d "$out/build/names" dev/Names.java
java "${quick[@]}" -cp "$out/build/names:$out/dist/*:$libraries" Names "$out"/dist/*.jar >"$out/names.txt"

conformance/build.sh "$client" "$out"
