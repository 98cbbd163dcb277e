#!/usr/bin/env bash
# Two jobs succeed once in each period, with the period as their only argument. A "day" lasts six seconds here.
#
# - jobs/report is in the crontabs of three machines whose clocks differ. One run fails, and one machine dies in its run.
# - jobs/sync is in three services with interval timers that began at different moments: see fleet-job.rs.
#
# The whole cluster is away for most of one day, and when the next one begins.
#
#   bash examples/fleet-job.sh     exit code 0: each job has succeeded once in each period, on one machine at a time
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/shared/cluster.bash" fleet-job
start_cluster
cd "$directory"

readonly DAY_MS=6000 LAST_DAY=5
# How much later than the true time each machine's cron starts, in ms.
declare -rA SKEW_MS=([early]=-300 [exact]=0 [late]=1000)

now_ms() { echo $((${EPOCHREALTIME/./} / 1000)); }
sleep_until() {
    local -i left=$(($1 - $(now_ms)))
    if ((left > 0)); then sleep "$((left / 1000)).$(printf %03d $((left % 1000)))"; fi
}

# The job. Its first run of day 1 fails, and its first run of day 2 takes its machine down.
cat >send-report <<'END'
echo "$KUNCI_FENCING_TOKEN $day $machine begins" >>report.txt
if [ "$day" = 0 ]; then echo $((${EPOCHREALTIME/./} / 1000)) >first-run; fi
sleep 0.5
if mkdir "tried-$day" 2>/dev/null; then
    if [ "$day" = 1 ]; then exit 1; fi
    if [ "$day" = 2 ]; then kill -9 "$wrapper" && exec sleep 600; fi
fi
echo "$KUNCI_FENCING_TOKEN $day $machine done" >>report.txt
END

# cron_starts DAY MACHINE: the line of the crontab. Notes the exit code, and whether the job was done by then.
cron_starts() {
    local code=0
    (day=$1 machine=$2 wrapper=$BASHPID exec kunci exec jobs/report --every "${DAY_MS}ms" --ttl 3s -- bash send-report) ||
        code=$?
    echo "$1 $2 $code $(successes "$1")" >>exits.txt
}
successes() { grep -c "^[0-9]* $1 [a-z]* done\$" report.txt || true; }

crontab_of() {
    local day
    for ((day = 1; day <= LAST_DAY; day++)); do
        sleep_until $((origin + day * DAY_MS + SKEW_MS[$1]))
        cron_starts "$day" "$1" &
    done
    wait
}
signal_nodes() { kill "-$1" "$(node_pid 0)" "$(node_pid 1)" "$(node_pid 2)"; }

echo "==> day 0: three machines start the report at once, and three services begin their timers"
machines=()
for machine in "${!SKEW_MS[@]}"; do
    start "$machine-day-0" cron_starts 0 "$machine"
    machines+=("$started")
done
wait_until "$HANG" "the first run begins" test -s first-run
origin=$(<first-run)
for machine in "${!SKEW_MS[@]}"; do
    start "$machine" crontab_of "$machine"
    machines+=("$started")
done
services=()
for service in 0 1 2; do
    sleep_until $((origin + service * DAY_MS / 3))
    start "service-$service" fleet-job sync.txt $((DAY_MS / 1000))
    services+=("$started")
done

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
wait_until "$HANG" "the timers' job goes on" awk -v days=$LAST_DAY '/done/ { count++ } END { exit count <= days }' sync.txt
for service in "${services[@]}"; do kill_now "$service"; done

echo "==> the runs of the report: token, day, machine"
sed 's/^/    /' report.txt
for ((day = 0; day <= LAST_DAY; day++)); do
    (($(successes "$day") == 1)) || give_up "day $day has $(successes "$day") reports, expected 1"
done
(($(grep -c ' [12] [a-z]* begins' report.txt) >= 4)) || give_up "no run was taken over"
awk '$3 == 0 && $4 == 0 { exit 1 }' exits.txt || give_up "a start exited with 0 before its job was done: $(<exits.txt)"
tokens_grow report.txt

echo "==> the timers' job was done at these seconds: $(awk -v origin="$origin" '/done/ { printf "%.1f ", ($2 - origin) / 1000 }' sync.txt)"
# A period may begin a little early, but that never adds up. And a period without a success would make all later ones late.
awk -v origin="$origin" -v day=$DAY_MS '
    /done/ { late = ($2 - origin) / day - count++; if (late < -0.25 || late >= 1) exit 1 }
' sync.txt || give_up "three timers haven't kept the rate of one: $(<sync.txt)"
tokens_grow sync.txt

echo "==> what the cluster knows"
kunci jobs | sed 's/^/    /'

echo "==> an operator closes the report's name"
kunci close jobs/report --reason drill >/dev/null
sleep_until $((origin + (LAST_DAY + 1) * DAY_MS))
start closed kunci exec jobs/report --every "${DAY_MS}ms" -- true
must_end "$HANG" 75 "$started" "a start under a closure"
sed 's/^/    /' closed.log

echo "verdict: each job has succeeded once in each period, on one machine at a time, and exit code 0 meant done"
