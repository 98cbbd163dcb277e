// The parts that the list of jobs and the view of one job share.
import type { Job, JobRun } from "../api/types";
import { now } from "../state/clock";
import { Elapsed, Foreign } from "./text";
import { duration } from "./words";

export function JobState({ job }: { job: Job }) {
  const level = job.needsAttention ? "bad" : job.state === "done" ? "good" : "";
  return <span class={`state ${level}`}>{job.state}</span>;
}

/** `every 1 d`, `at least 1 h 30 m`. */
export function schedule({ everyMs, atLeastMs = 0 }: Job): string {
  const time = duration(everyMs ?? atLeastMs).replace(/ 0+ [hms]$|\.0(?= s$)/, "");
  return everyMs === undefined ? `at least ${time}` : `every ${time}`;
}

/** Counts down to the time at which the job is due, and up from then on. */
export function Due({ job, sentAt }: { job: Job; sentAt: number }) {
  if (job.dueInMs === undefined) return <span class="dim">at any start</span>;
  const left = job.dueInMs - (now.value - sentAt);
  return <span class="time">{left >= 0 ? `in ${duration(left)}` : `${duration(-left)} ago`}</span>;
}

/** How long ago a run has ended, or for how long it has been running, and its owner. */
export function RunSummary({ run, sentAt }: { run: JobRun | undefined; sentAt: number }) {
  if (!run) return <span class="dim">none</span>;
  const time = <Elapsed ms={run.endedAgoMs ?? run.durationMs} sentAt={sentAt} />;
  return (
    <>
      {run.endedAgoMs === undefined ? <>for {time}</> : <>{time} ago</>}{" "}
      <span class="dim">
        <Foreign text={run.owner} />
      </span>
    </>
  );
}
