//! What `kunci elect --help` says beyond its options.

pub(super) const AFTER_HELP: &str = "\
Examples:
  kunci elect scheduler --listen 127.0.0.1:7410 --health-check 'curl -fsS localhost:8080/health'
  kunci elect scheduler --on-gain 'systemctl start app' --on-loss 'systemctl stop app'

Run this command, the sidecar, beside each instance of your program. Each sidecar is a candidate:
it campaigns by waiting for the resource's lock, and leads while it holds the lock. If a leader's
renewals fail, it steps down one --grace before its lease can end, by its own clock, and campaigns
again.

On TERM, a leader steps down, runs --on-loss, and only then releases the lock. It does the same for
every other catchable signal that would end or suspend it. HUP, USR1, USR2 and ALRM are ignored.

With --listen, the sidecar serves:

  GET /leader   200 {\"leader\":true,\"holder\":\"a\",\"fencingToken\":7,\"remainingMs\":21500}
                503 {\"leader\":false,\"holder\":\"b\",\"fencingToken\":9}, the holder if it is known
  GET /events   the same JSON as Server-Sent Events: gain or loss at first and at each change,
                and state at least once a second in between

A program that uses these paths must stop leading when remainingMs has passed, or when the sidecar
doesn't answer. Without --on-loss, a leader that steps down keeps the lock until the last
remainingMs that it reported has passed. If a signal stops the sidecar before that, it exits at
once, and its lease expires. If your program always stops before the sidecar, give an empty hook,
--on-loss=, so that TERM releases the lock at once.

The hooks --on-gain and --on-loss run under /bin/sh, with the environment variables of `kunci exec`
and without your access token unless you pass it. Before the first campaign there is no lease yet,
so that run of --on-loss gets no token, lease id or owner. A hook has no standard input, and hangs
if it prompts on the terminal.

--on-loss must wait until the work has stopped, and must also succeed if nothing runs. The sidecar
never kills this hook, and renews the lease until the hook exits. Use `timeout` if the hook can
hang. If a signal such as TERM interrupts the hook, it runs again, up to three times. If the hook
fails, the lease is left to expire with its --lock-delay, and the sidecar exits with 76. But if
--on-gain hasn't succeeded either, the sidecar campaigns again. If the hook's output is a pipe, the
hook ignores the signal PIPE, so that it survives the death of a log reader.

If the sidecar dies, an unfinished --on-gain is killed. Processes that a finished hook has started
are never killed. After --on-loss, the processes that --on-gain started have one --grace to exit.
The sidecar reports the processes that remain. Unless they are daemons (setsid) of a successful
--on-gain, the lease is left to expire, and the exit code is 76 if they still run when the sidecar
is stopped.

While this candidate leads, a process named lock-reaper waits to run --on-loss. The reaper also
runs the hook if the sidecar is killed or paused. So that the hook can run at the process limit,
the reaper reserves eight processes or threads, and frees them when the hook starts. A service that
keeps forking under the same limit may take them before the hook does.

A follower leaves the queue at the first failed --health-check, and joins it again at the next
success. A leader steps down after --health-failures failures in a row, or when one check hangs.
The check gets KUNCI_FENCING_TOKEN only on the leader, once --on-gain has ended. Its standard
output is discarded.

What can't be promised (so protect the leader's data with a fence, see docs/fencing.md):
- If all processes of the sidecar are killed or paused at once, no hook runs. Let a supervisor
  restart it well within the TTL, so that --on-loss runs then.
- If --on-loss fails, or takes longer than --grace and --lock-delay while renewals fail, the work
  may go on beside the next leader. A killed or paused sidecar doesn't renew either.

For a program that can be started and ended with the lock, `kunci exec` is simpler.

Exit codes:
   0  stopped by TERM, INT or QUIT, or because its terminal closed
   1  refused by the policy or access rules, --best-effort is missing, or --listen can't be used
   2  usage: an argument can't be used as given
  76  --on-loss has failed, or has left processes of --on-gain running; the lock wasn't released
 128 + signal, when another signal ended it";
