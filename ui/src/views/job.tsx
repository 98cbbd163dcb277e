// One job: its schedule, its current run, its last success and failure, and its last ten runs.
import { jobPath, Refusal } from "../api/call";
import type { Job, JobRun, JobStatusBody } from "../api/types";
import { Due, JobState, Schedule } from "../parts/job";
import { Rows } from "../parts/rows";
import { Elapsed, Empty, Fact, Foreign, Moment } from "../parts/text";
import { View } from "../parts/view";
import { cellLabel, count, duration, plain, utc, zoned } from "../parts/words";
import { now } from "../state/clock";
import { usePoll } from "../state/poll";
import { toLock } from "../state/route";

const EVERY_MS = 1_000;

export function JobView({ resource }: { resource: string }) {
  const path = jobPath(resource);
  const polled = usePoll<JobStatusBody>(path, EVERY_MS);
  const isUnknown = polled.error instanceof Refusal && polled.error.problem.code === "not_found";
  const answer = isUnknown ? null : polled.answer;
  return (
    <View
      title={
        <>
          Job <Foreign text={resource} />
        </>
      }
      {...(isUnknown ? {} : { seen: { polled, everyMs: EVERY_MS } })}
      curl={[{ path }]}
      tools={
        <>
          {answer && <JobState job={answer.body} />}
          {answer?.cell !== undefined && <span class="tag">{cellLabel(answer.cell)}</span>}
          <a href={toLock(resource)}>Its lock and history</a>
        </>
      }
    >
      {answer && <JobFacts job={answer.body} sentAt={answer.sentAt} />}
      {isUnknown && <Empty>This job has no record. It was never started, or its record was removed or forgotten.</Empty>}
      {!answer && !polled.error && <Empty>Loading…</Empty>}
    </View>
  );
}

/** Why a job in its state needs attention. */
function whyAttention({ state, cron, lastFailure }: Job): string {
  if (state === "failed") return `Its last run has failed: ${plain(lastFailure?.cause ?? "the cause is unknown")}`;
  if (state === "hanging") return "Its run still goes on, although the next one is due. No other run can begin until it ends.";
  if (state !== "overdue") return "";
  const missing =
    cron === undefined
      ? "No run has begun, half a period after one was due."
      : "A scheduled time has had no run for an hour, or for half the gap between two times if that is shorter.";
  return `${missing} Either no host starts the job, or another holder of its resource is in the way.`;
}

function JobFacts({ job, sentAt }: { job: JobStatusBody; sentAt: number }) {
  return (
    <>
      {job.needsAttention && <p class="note bad">This job needs attention. {whyAttention(job)}</p>}
      <dl class="facts holder">
        <Fact name="schedule">
          <Schedule job={job} />
        </Fact>
        <Fact name="due">
          <Due job={job} sentAt={sentAt} /> {job.dueAt !== undefined && <span class="dim">{utc(job.dueAt)}</span>}
        </Fact>
        {job.attempts !== undefined && (
          <Fact name="attempts used">
            {count(job.attemptsUsed)} of {count(job.attempts)}
          </Fact>
        )}
        {job.retryInMs !== undefined && <Fact name="paused">the next attempt may begin in {duration(job.retryInMs - (now.value - sentAt))}</Fact>}
        {job.closedBecause !== undefined && (
          <Fact name="closed">
            no run begins until the closure ends: <Foreign text={job.closedBecause} />
          </Fact>
        )}
        <Fact name="standbys">{count(job.standbys)}</Fact>
      </dl>
      <Run title="Current run" run={job.currentRun} sentAt={sentAt} none="It isn't running." />
      <Run title="Last success" run={job.lastSuccess} sentAt={sentAt} none="No success is recorded." />
      <Run title="Last failure" run={job.lastFailure} sentAt={sentAt} none="No failure is recorded." />
      <LastRuns runs={job.runs ?? []} />
    </>
  );
}

function Run({ title, run, sentAt, none }: { title: string; run: JobRun | undefined; sentAt: number; none: string }) {
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      {run ? (
        <dl class="facts holder">
          {run.cause !== undefined && (
            <Fact name="cause">
              <Foreign text={run.cause} />
            </Fact>
          )}
          <Fact name="owner">
            <Foreign text={run.owner} />
          </Fact>
          <Fact name="token">
            <span class="token">{run.fencingToken}</span>
          </Fact>
          {run.scheduledAt !== undefined && <Fact name="scheduled for">{zoned(run.scheduledAt)}</Fact>}
          <Fact name="began">{utc(run.beganAt)}</Fact>
          {run.endedAgoMs === undefined ? (
            <Fact name="running for">
              <Elapsed ms={run.durationMs} sentAt={sentAt} />
            </Fact>
          ) : (
            <Fact name="ended">
              <Elapsed ms={run.endedAgoMs} sentAt={sentAt} /> ago <span class="dim">after {duration(run.durationMs)}</span>
            </Fact>
          )}
        </dl>
      ) : (
        <Empty>{none}</Empty>
      )}
    </section>
  );
}

function LastRuns({ runs }: { runs: JobRun[] }) {
  const hasScheduled = runs.some((run) => run.scheduledAt !== undefined);
  const cells = (index: number) => {
    const run = runs[index];
    if (!run) return [];
    return [
      <>
        <span class={`state ${run.outcome === "done" ? "good" : "bad"}`}>{run.outcome}</span> <Foreign text={run.cause ?? ""} />
      </>,
      <Foreign text={run.owner} />,
      <Moment at={run.beganAt} />,
      duration(run.durationMs),
      run.fencingToken,
      ...(hasScheduled ? [run.scheduledAt && zoned(run.scheduledAt)] : []),
    ];
  };
  return (
    <>
      <h2>
        Last runs <span class="dim">up to 10, newest first</span>
      </h2>
      <Rows
        label="Last runs"
        columns="runs"
        head={["outcome", "owner", "began", "took", "token", ...(hasScheduled ? ["scheduled for"] : [])]}
        count={runs.length}
        most={20}
        name={(index) => `${runs[index]?.fencingToken}`}
        cells={cells}
        empty={<Empty>No run has ended yet.</Empty>}
      />
    </>
  );
}
