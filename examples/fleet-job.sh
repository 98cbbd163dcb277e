#!/usr/bin/env bash
# Two jobs succeed once for each time of their calendar. A "day" lasts six seconds here.
#
# - jobs/report is in the crontabs of three machines whose clocks differ. One run fails, and one machine dies in its run.
# - jobs/sync is in three services that have their own timers: see fleet-job.rs.
#
# The whole cluster is away for most of one day, and when the next one begins.
#
#   bash examples/fleet-job.sh     exit code 0: each job has succeeded once for each day, on one machine at a time
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/shared/cluster.bash" fleet-job
start_cluster
cd "$directory"
# `kunci exec` takes this zone, as cron would.
export TZ=UTC

# The first of six fields has the seconds.
readonly CRON='*/6 * * * * *' DAY_MS=6000 LAST_DAY=5
# How much later than the true time each machine's cron starts, in ms.
declare -rA SKEW_MS=([early]=-300 [exact]=0 [late]=1000)

now_ms() { echo $((${EPOCHREALTIME/./} / 1000)); }
sleep_until() {
    local -i left=$(($1 - $(now_ms)))
    if ((left > 0)); then sleep "$((left / 1000)).$(printf %03d $((left % 1000)))"; fi
}

# The job. Its first run of day 1 fails, and its first run of day 2 takes its machine down.
cat >send-report <<'END'
echo "$KUNCI_FENCING_TOKEN $KUNCI_SCHEDULED_AT $machine begins" >>report.txt
sleep 0.5
if mkdir "tried-$day" 2>/dev/null; then
    if [ "$day" = 1 ]; then exit 1; fi
    if [ "$day" = 2 ]; then kill -9 "$wrapper" && exec sleep 600; fi
fi
echo "$KUNCI_FENCING_TOKEN $KUNCI_SCHEDULED_AT $machine done" >>report.txt
END

# cron_starts DAY MACHINE: the line of the crontab. Notes the exit code, and whether the job was done by then.
cron_starts() {
    local code=0
    (day=$1 machine=$2 wrapper=$BASHPID exec kunci exec jobs/report --cron "$CRON" --ttl 3s -- bash send-report) ||
        code=$?
    echo "$1 $2 $code $(runs report.txt "$1" "done")" >>exits.txt
}
# runs FILE DAY WORD: how many lines of the file have that day's scheduled time, and end with the word.
runs() { grep -c " $(printf '%(%FT%TZ)T' $(((origin + $2 * DAY_MS) / 1000))) .*$3\$" "$1" || true; }

crontab_of() {
    local day
    for ((day = 0; day <= LAST_DAY; day++)); do
        sleep_until $((origin + day * DAY_MS + SKEW_MS[$1]))
        cron_starts "$day" "$1" &
    done
    wait
}
signal_nodes() { kill "-$1" "$(node_pid 0)" "$(node_pid 1)" "$(node_pid 2)"; }

# Day 0 begins at the calendar's next time that is at least three seconds away, so that the services are up.
origin=$(((($(now_ms) + 3000) / DAY_MS + 1) * DAY_MS))
machines=() services=()
for machine in "${!SKEW_MS[@]}"; do
    start "$machine" crontab_of "$machine"
    machines+=("$started")
    start "service-$machine" fleet-job sync.txt
    services+=("$started")
done

echo "==> day 0: three machines start the report, and three services the other job"
sleep_until $((origin + DAY_MS))
echo "==> day 1: the first run of the report fails"
sleep_until $((origin + 2 * DAY_MS))
echo "==> day 2: the machine that runs the report dies"
sleep_until $((origin + 3 * DAY_MS))
wait_until "$HANG" "all starts of day 3 have ended" awk '$1 == 3 { count++ } END { exit count < 3 }' exits.txt
echo "==> day 3: after the report, all nodes stop until day 4 has begun"
signal_nodes STOP
sleep_until $((origin + 4 * DAY_MS + 500))
signal_nodes CONT
echo "==> days 4 and 5: the cluster is back"
for machine in "${machines[@]}"; do must_end "$HANG" 0 "$machine" "a machine"; done
is_synced() { (($(runs sync.txt $LAST_DAY "done") > 0)); }
wait_until "$HANG" "the services' job is done for the last day" is_synced
for service in "${services[@]}"; do kill_now "$service"; done

for file in report.txt sync.txt; do
    echo "==> the runs in $file, each with its token and its scheduled time"
    sed 's/^/    /' $file
    for ((day = 0; day <= LAST_DAY; day++)); do
        (($(runs $file $day "done") == 1)) || give_up "day $day has $(runs $file $day "done") successes in $file, expected 1"
    done
    tokens_grow $file
done
(($(runs report.txt 1 begins) >= 2 && $(runs report.txt 2 begins) >= 2)) || give_up "no run was taken over"
awk '$3 == 0 && $4 == 0 { exit 1 }' exits.txt || give_up "a start exited with 0 before its job was done: $(<exits.txt)"

echo "==> what the cluster knows"
kunci jobs | sed 's/^/    /'

echo "==> an operator closes the report's name"
kunci close jobs/report --reason drill >/dev/null
sleep_until $((origin + (LAST_DAY + 1) * DAY_MS))
start closed kunci exec jobs/report --cron "$CRON" -- true
must_end "$HANG" 75 "$started" "a start under a closure"
sed 's/^/    /' closed.log

echo "verdict: each job has succeeded once for each day, on one machine at a time, and exit code 0 meant done"
