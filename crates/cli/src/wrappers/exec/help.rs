//! What `kunci exec --help` says beyond its options.

pub(crate) const AFTER_HELP: &str = "\
Examples:
  kunci exec db -- migrate                       alone
  kunci exec builds --permits 1/4 -- make        at most four at a time
  kunci exec report --cron '0 5 * * *' -- send   once for each 05:00, on one of many machines

With --cron, --every or --at-least the command is a job, which cron or a timer starts on several
machines. While another one runs it, exec stands by, and takes over if that run fails or dies. Exit
code 0 means that the job is done, here or elsewhere. KUNCI_SCHEDULED_AT is the time of --cron that
the run stands for, and `kunci jobs show` has the last runs. See docs/jobs.md.

exec keeps the lock until the command and all processes that it started have ended, and says once
what it waits for. It ends them only when it is told to stop, or when the lock is being lost. A
daemon (setsid) that a successful command leaves runs on without the lock. A daemon that a failed
command leaves gets one --grace, and then TERM. If exec had to end a process, the run has failed.

The command gets KUNCI_FENCING_TOKEN. Send it with each write, because nothing else makes a paused
job harmless (docs/fencing.md). It also gets KUNCI_GRANT_TOKEN, KUNCI_LEASE_ID, KUNCI_OWNER,
KUNCI_RESOURCE, KUNCI_HELD, the cluster's variables, and KUNCI_ACCESS_WITHHELD if you don't pass
your access token. docs/command-line.md explains these variables, the rules for signals and
terminals, and what can't be promised. On macOS exec promises less: see docs/macos.md.

Exit codes: the command's own, or 128 + the signal that ended it. exec itself exits with:
    2  usage: an argument can't be used as given; the command was not started
   69  no quorum, or no node reachable; the command was not started
   75  the lock is held or closed, or the job can't run now; the command was not started
   76  the lock was lost; exec had to end a process, or couldn't; or a job's success isn't recorded
   77  refused for another reason, such as the policy or another mode; the command was not started
  126  the command can't be executed
  127  the command wasn't found
  128 + signal, such as 130 for Ctrl-C, when interrupted while waiting";
