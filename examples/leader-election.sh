#!/usr/bin/env bash
# Three candidates, one leader. The leader is killed, the next one resigns, and the third goes on leading when a node of
# the cluster dies: see leader-election.rs.
#
#   bash examples/leader-election.sh     exit code 0: there were never two leaders, and never a long time without one
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/shared/cluster.bash" leader-election
start_cluster
ledger=$directory/ledger
touch "$ledger"

declare -A candidates
for name in red green blue; do
    start "$name" leader-election "$name" "$ledger"
    candidates[$name]=$started
done

who_leads() { tail -n 1 "$ledger" | cut -d' ' -f2; }
somebody_leads() { [[ -s $ledger ]]; }
another_leads() { [[ $(who_leads) != "$1" ]]; }

wait_until "$HANG" "somebody leads" somebody_leads
first=$(who_leads)
echo "==> $first leads; it is killed, and its lease runs out"
kill_now "${candidates[$first]}"
# A TTL of 3 s, and room for a machine that is busy.
wait_until "$HANG" "another one leads" another_leads "$first"

second=$(who_leads)
echo "==> $second leads; it is asked to stop"
kill -TERM "${candidates[$second]}"
# At once: nobody waits for a lease that was released.
wait_until "$HANG" "the third one leads" another_leads "$second"
must_end "$HANG" 0 "${candidates[$second]}" "$second"
grep -q "$second resigns" "$directory/$second.log" || give_up "$second didn't resign"
has_released() { kunci history election/scheduler | grep " $second .* released"; }
wait_until "$HANG" "the lease of $second was released" has_released

third=$(who_leads)
echo "==> $third leads"
kill_leading_node
before=$(wc -l <"$ledger")
has_led_on() { (($(wc -l <"$ledger") > before + 80)); }
wait_until "$HANG" "$third leads on" has_led_on
kill -TERM "${candidates[$third]}"
must_end "$HANG" 0 "${candidates[$third]}" "$third"

# Each of them led once, one after the other.
tokens_grow "$ledger"
terms=$(uniq "$ledger" | wc -l)
((terms == 3)) || give_up "expected three terms, found $terms: $(uniq -c "$ledger")"
echo "verdict: one leader at a time: $(uniq "$ledger" | cut -d' ' -f2 | tr '\n' ' ')"
