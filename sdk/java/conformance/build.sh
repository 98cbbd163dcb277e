#!/usr/bin/env bash
# Builds DIR/driver against a jar of the client: `build.sh JAR DIR`, with absolute paths and KUNCI_BIN.
set -euo pipefail
client=$1 out=$2
quick=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData)
# At SIGQUIT the JVM prints its threads, which must not come between the responses.
driver=("${quick[@]}" -Xlog:disable -XX:+DisplayVMOutputToStderr -cp "$client:$out/driver.jar" Driver)

javac "${quick[@]/#/-J}" -Xlint:all -Werror -encoding UTF-8 -cp "$client" -d "$out/driver-classes" "$(dirname "$0")"/*.java
jar "${quick[@]/#/-J}" -cf "$out/driver.jar" -C "$out/driver-classes" .
printf '#!/usr/bin/env bash\nexec java %s\n' "$(printf '%q ' "-XX:SharedArchiveFile=$out/driver.jsa" "${driver[@]}")" >"$out/driver"
chmod +x "$out/driver"

# The harness starts a JVM for each client. An archive of the classes of one short scenario lets them start sooner.
coproc server { exec "$KUNCI_BIN" test-server; }
read -r -t 60 announcement <&"${server[0]}"
[[ $announcement =~ \"endpoint\":\"([^\"]+) ]]
commands=("connect endpoints=${BASH_REMATCH[1]} owner=a" "acquire key=r ttl=300" "loses key=r time=150" "release key=r"
    "all keys=p,q" "try key=p" "begin key=p" "abandon key=p" "acquire key=p wait=1" "works key=w time=1" "ends key=w" closes)
mkfifo "$out/driver.answers"
trap 'rm "$out/driver.answers"' EXIT
for command in "${commands[@]}"; do
    echo "$command"
    read -r -t 60
done <"$out/driver.answers" | java "-XX:ArchiveClassesAtExit=$out/driver.jsa" "${driver[@]}" >"$out/driver.answers"
