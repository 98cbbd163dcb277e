//! What `kunci exec --help` says beyond its options.

macro_rules! codes {
    () => {
        "\
Exit codes: the command's own, or 128 + the signal that ended it. exec itself exits with:
    2  usage: an argument can't be used as given; the command was not started
   69  no quorum, or no node reachable; the command was not started
   75  another client has the lock, or it is closed; the command was not started (0 with --skip-ok)
   76  the lock was lost and the command was ended; or a process of the command couldn't be ended
   77  refused for another reason, such as the policy or another mode; the command was not started
  126  the command can't be executed
  127  the command wasn't found
  128 + signal, such as 130 for Ctrl-C, when interrupted while waiting"
    };
}

#[cfg(not(portable))]
macro_rules! differences {
    () => {
        ""
    };
}

#[cfg(portable)]
macro_rules! differences {
    () => {
        "

On macOS these exceptions apply to all of the above:
- exec ends the command's process group and the descendants of its members. A process that leaves
  the group may escape if its parent ends within about a second.
- If this process and its reaper get KILL at once, nothing ends the command. `killall -9 kunci`
  may reach both.
- The command has its own process group on a terminal too. The command gets the terminal at once
  if its input is the terminal and its output isn't a pipe. Otherwise the command gets the terminal
  at its first use, and that one call may fail as interrupted. While the command has the terminal,
  a script around exec gets neither input nor Ctrl-C.
- CHLD, PIPE and XFSZ aren't passed on."
    };
}

/// The exit codes, for `-h`.
pub(crate) const CODES: &str = codes!();

/// The codes and what is and isn't promised, for `--help` and the manual page.
pub(crate) const LONG_HELP: &str = concat!(
    codes!(),
    "

",
    "Examples:
  kunci exec db -- migrate                                   alone
  kunci exec db --shared -- backup                           beside other readers
  kunci exec builds --permits 1/4 -- make                    at most four at a time
  kunci exec accounts/3 accounts/7 -- move                   both at once
  kunci exec report --try --skip-ok --at-least 10m -- send   once, on one of many machines

The command gets these environment variables:
  KUNCI_FENCING_TOKEN  the token to show to a fence; holders that overlap under --shared or
                       --permits get the same token
  KUNCI_GRANT_TOKEN    the lease's own token, as `kunci status` and the audit log show it
  KUNCI_LEASE_ID       the lease id
  KUNCI_OWNER          the owner
  KUNCI_RESOURCE       the resource, or the first that you named
  KUNCI_HELD           the token and resource of each lock, including those of an outer exec
  KUNCI_ENDPOINTS, KUNCI_CA_FILE, KUNCI_CERT_FILE, KUNCI_KEY_FILE
                       how to reach the cluster that granted the lock
  PGOPTIONS            with --fence-postgres: its old value, followed by the resource and token

Send the fencing token with each write, and make the store refuse smaller tokens (docs/fencing.md).
Nothing else makes a paused or disconnected job harmless.

Renewal and loss of the lock:
While the command runs, exec renews the lease after each third of the TTL, and retries a failed
renewal. If the lease is still about to end, the command gets TERM. After --grace, it and everything
that it started get KILL. They are dead before another client can get the lock. If the server says
that the lease has ended, exec sends TERM at once, and KILL within half a second. A paused exec
doesn't renew, and the command gets KILL before the lease ends. With the default election timeout,
a leader change takes about a second, which doesn't affect a job whose --ttl is 5s or more.

Signals:
Every signal that can be caught is passed on. TERM goes to parents first, because a program such as
Terraform, Celery or make stops its own children. A process gets TERM when its parent has ended. It
gets TERM at once if its parent is a shell or ignores TERM. Every other signal goes to all
processes. If your program waits for children that it doesn't stop, use --signal-to all. If your
shell script passes TERM on itself, or HUP is for the command alone, use --signal-to command. Signals
that were ignored or blocked when exec started stay ignored or blocked, for the command too. If you
interrupt exec while it waits, exec cancels its request, and releases the lock if it was granted
meanwhile.

The command's parent is a second process, lock-reaper. If either exec or the reaper gets KILL, the
other kills everything that the command started, including daemons. If exec gets KILL, the lock
stays held until its TTL is over.

Under systemd the command gets the unit's sockets and watchdog. Set KillMode=mixed; for Type=notify
or a watchdog also NotifyAccess=all, and a TimeoutStartSec that covers the wait for the lock.
Leave KillMode out if the command sends MAINPID.

On a terminal, the command can prompt and read input as it would without exec, also in a pipeline.
Ctrl-Z suspends both the command and exec, and `fg` resumes them. The lease isn't renewed
meanwhile, and the suspended command is killed if the lease is about to end. If there is no shell
with job control to resume them, a suspended command keeps its lock. As in a script, a command
under `timeout` can read the terminal only with `timeout --foreground`.

After the command has exited:
Processes that the command left behind get TERM, and KILL after --grace. Some first have one --grace
to finish by themselves: all of them if the command exited with 0, those that have got Ctrl-C, and
those in a process group that another process made, as `timeout` does to signal them. Ending them
doesn't change the exit code, so let a script `wait` for its background work. If a process survives
KILL, exec keeps renewing the lease. A TERM then makes exec exit with 76, and the lease expires with
its --lock-delay.

Once no process is left, exec tries for up to 5s to release the lock. If the release fails, the
lease expires, and the exit code doesn't change.

A daemon is a process in a session of its own (setsid) whose parent has ended. If the command exits
with 0, exec reports each daemon, and lets it run on without the lock. After any failure, and after
Ctrl-C, exec ends such processes too, unless they were daemons when exec signalled the command.

With --at-least and an exit code of 0, the resource stays closed until that long after the grant,
by the cluster's clock. For example, with --at-least 10m, a job that takes 1 minute leaves the
resource closed for 9 more. `kunci open` opens it early. If the command fails, the lock is free at
once, so that another machine may try. A duration above the policy's closeMsMax is refused before
the command starts.

Several locks:
Name all resources in one exec, because nested execs can deadlock. A shared lock can't be upgraded,
so an exclusive exec inside a shared exec of the same resource is refused.

What can't be promised:
- If this process and its reaper are both paused, the command may run on after the lease has ended.
  That includes a suspended machine. KILL comes as soon as one of them goes on.
- If this process and its reaper get KILL at once, processes that the command started may run on.
  The kernel still kills the command, and without a terminal its process group.
- If the release can't reach the cluster before the lease ends, a finished job may run again.
- If the queue is full or another limit of the policy is reached, the exit code is 77 at once.
- Work that runs elsewhere can outlive the lock: ending `ssh host work`, `docker run` or
  `kubectl exec` may not end it. Use a fence, or run exec where the work runs, as in
  `ssh host kunci exec job -- work`.
- If /proc is missing or belongs to another PID namespace, exec can end only the command and its
  process group. exec warns of this at the start.
- exec may be unable to signal a command that changes its user (sudo, set-user-ID), and warns when
  that happens. If the lock is lost, such a command may run on beside the next holder.",
    differences!()
);
