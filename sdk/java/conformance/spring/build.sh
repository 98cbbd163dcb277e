#!/usr/bin/env bash
# Builds DIR/spring-holder against the jars in DIR/spring/lib: `build.sh DIR`, with an absolute path and KUNCI_BIN.
set -euo pipefail
out=$1 home=$1/spring here=$(dirname "$0")
quick=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData)
jars=$(printf '%s\n' "$home"/lib/*.jar | paste -sd: -)
holder=("${quick[@]}" -Xlog:disable -XX:+DisplayVMOutputToStderr -cp "$jars:$home/holder.jar" SpringHolder)

javac "${quick[@]/#/-J}" -Xlint:all -Werror -encoding UTF-8 -cp "$jars" -d "$home/classes" "$here"/{.,..}/*.java
jar "${quick[@]/#/-J}" -cf "$home/holder.jar" -C "$home/classes" .
printf '#!/usr/bin/env bash\nexec java %s\n' "$(printf '%q ' "-XX:SharedArchiveFile=$home/holder.jsa" "${holder[@]}")" >"$out/spring-holder"
chmod +x "$out/spring-holder"

# An archive of the classes of one job lets the holder start sooner.
coproc server { exec "$KUNCI_BIN" test-server; }
read -r -t 60 announcement <&"${server[0]}"
[[ $announcement =~ \"endpoint\":\"([^\"]+) ]]
mkfifo "$home/reports"
trap 'rm "$home/reports"' EXIT
# shellcheck disable=SC2094 # The file is a named pipe.
{
    echo "hold way=once endpoints=${BASH_REMATCH[1]} owner=a key=r at_least=60000 finish=/"
    timeout 300 grep -m 1 '^ended' | grep ' ok$' >&2
} <"$home/reports" | java "-XX:ArchiveClassesAtExit=$home/holder.jsa" "${holder[@]}" >"$home/reports"
