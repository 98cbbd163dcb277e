#!/usr/bin/env bash
# Tests and builds the Java libraries, tries the installed jars, and leaves target/sdk/java/{dist,docs,driver}.
# With BUILD_ONLY=1 it runs no test.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/dev/common.sh"
client=$out/dist/kunci-client-0.5.0.jar
rm -rf "$out"/{build,dist,docs,driver*} "$repository/kunci"

# These files need monitors, and say why. No virtual thread parks inside them.
if grep -rnw --exclude={Deadlines,Uptime,Workers}.java synchronized kunci-*/src/main; then
    echo "a monitor pins a virtual thread before JDK 24: use ReentrantLock" >&2
    exit 1
fi

# The Javadoc jars take long, so integrations.sh checks them.
install_from_clone -Dmaven.javadoc.skip
cp -R "$clone/target/sdk/java/dist" "$out"

# The README's second command installs those jars again, laid out as in a release.
mkdir "$scratch"/{maven,.m2}
ln -s "$repository" "$scratch/.m2/repository"
mv "$repository/kunci" "$scratch/maven"
find "$scratch/maven" -type f ! -name '*.jar' ! -name '*.pom' -delete
(cd "$scratch" && HOME=$scratch bash -c "${installs[1]}")

cp -r installed "$scratch/installed"
cp examples/*.java "$scratch/installed/src/test/java"
awk -v project="$scratch/installed" -f installed/readme.awk README.md >"$scratch/installed/dependencies.xml"
sed "/The README's dependencies/r $scratch/installed/dependencies.xml" installed/pom.xml >"$scratch/installed/pom.xml"
mvn -f "$scratch/installed/pom.xml" test ${BUILD_ONLY:+-DskipTests}

# These tests mostly wait, so the remaining steps run beside them.
mvn -f "$clone/sdk/java" surefire:test ${BUILD_ONLY:+-DskipTests} -pl '!:kunci-parent' &
tests=$!
trap wait EXIT

# This lists the files that need the same command with --replace.
find . -name '*.java' -exec java "${quick[@]}" -jar "$repository"/com/google/googlejavaformat/*/1.28.0/*-all-deps.jar \
    --dry-run --set-exit-if-changed {} +

libraries=$(find "$repository"/{org/{junit,apiguardian,jspecify,springframework},net/javacrumbs,com/fasterxml} -name '*.jar' | paste -sd: -)
javadoc "${quick[@]/#/-J}" -quiet -Xdoclint:all,-missing -Werror -encoding UTF-8 -notimestamp -windowtitle kunci \
    -cp "$libraries" -sourcepath "$(printf '%s\n' kunci-*/src/main/java | paste -sd: -)" -subpackages kunci \
    -exclude kunci.client.internal -d "$out/docs"

conformance/build.sh "$client" "$out"

# integrations.sh runs the Spring holder and the integration tests. Here they are only compiled, for javac's warnings.
javac "${quick[@]/#/-J}" -Xlint:all,-path,-classfile -Werror -proc:none -encoding UTF-8 -d "$out/build/spring" \
    -cp "$out/driver-classes:$out/dist/*:$libraries" conformance/spring/*.java

wait "$tests"
# Two runs of Maven must not download into one repository at the same time.
mvn -f integrations test-compile
rm -rf "$scratch"
