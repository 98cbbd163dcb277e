#!/usr/bin/env bash
# Tests the installed jars with Spring Boot 4 and 3, PostgreSQL, MariaDB, OpenTelemetry and whole clusters.
# It leaves target/sdk/java/spring-holder.
# With BUILD_ONLY=1 it runs no test.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/dev/common.sh"

rm -f "$repository"/kunci/*/*/*-javadoc.jar
install_from_clone
for module in kunci-*; do
    jar -tf "$repository/kunci/$module/0.5.0/$module-0.5.0-javadoc.jar" | grep 'package-summary.html$'
done

rm -rf "$out/spring"
mvn -f conformance/spring dependency:copy-dependencies -DoutputDirectory="$out/spring/lib"
conformance/spring/build.sh "$out"
[[ -z ${BUILD_ONLY:-} ]] || { rm -rf "$scratch" && exit 0; }

# Debian keeps initdb and pg_ctl off the PATH.
PATH=$PATH$(printf ':%s' /usr/lib/postgresql/*/bin)
rm -rf "$out/integrations"
mvn -f integrations test
mvn -f integrations test -Dboot.version=3.5.16 -Dtest=StarterTest,AsynchronousTasksTest,RunOnceTest,TransactionalTasksTest,TransactionsTest
rm -rf "$scratch"

"$root/sdk/windows.sh" java
