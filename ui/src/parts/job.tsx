// The parts that the list of jobs and the view of one job share.
import type { Job, JobRun } from "../api/types";
import { now } from "../state/clock";
import { Elapsed, Foreign } from "./text";
import { duration, exactDuration } from "./words";

export function JobState({ job }: { job: Job }) {
  const level = job.needsAttention ? "bad" : job.state === "done" ? "good" : "";
  return <span class={`state ${level}`}>{job.state}</span>;
}

/** `0 5 * * * in Europe/Berlin`, `every 1 d`, `at least 1 h 30 m`. */
export function Schedule({ job: { cron, tz = "UTC", everyMs, atLeastMs = 0 } }: { job: Job }) {
  if (cron === undefined) return <>{everyMs === undefined ? `at least ${exactDuration(atLeastMs)}` : `every ${exactDuration(everyMs)}`}</>;
  return (
    <>
      <code>
        <Foreign text={cron} />
      </code>{" "}
      <span class="zone dim">
        in <Foreign text={tz} />
      </span>
    </>
  );
}

/** Counts down to the time at which the job is due, and up from then on. */
export function Due({ job, sentAt }: { job: Job; sentAt: number }) {
  if (job.dueInMs === undefined) return <span class="dim">at any start</span>;
  const left = job.dueInMs - (now.value - sentAt);
  return <span class="time">{left >= 0 ? `in ${duration(left)}` : `${duration(-left)} ago`}</span>;
}

/** How long ago a run has ended, or for how long it has been running, its owner, and why it has failed. */
export function RunSummary({ run, sentAt }: { run: JobRun | undefined; sentAt: number }) {
  if (!run) return <span class="dim">none</span>;
  const time = <Elapsed ms={run.endedAgoMs ?? run.durationMs} sentAt={sentAt} />;
  return (
    <>
      {run.endedAgoMs === undefined ? <>for {time}</> : <>{time} ago</>}{" "}
      <span class="dim">
        <Foreign text={run.owner} />
      </span>
      {run.cause !== undefined && (
        <div>
          <Foreign text={run.cause} />
        </div>
      )}
    </>
  );
}
