// One job: its schedule, and all that is known of its current run, its last success and its last failure.
import { jobPath, Refusal } from "../api/call";
import type { Job, JobRun } from "../api/types";
import { Due, JobState, schedule } from "../parts/job";
import { Elapsed, Empty, Fact, Foreign } from "../parts/text";
import { View } from "../parts/view";
import { cellLabel, count, duration, utc } from "../parts/words";
import { usePoll } from "../state/poll";
import { toLock } from "../state/route";

const EVERY_MS = 1_000;

/** Why a job in this state needs attention. */
const ATTENTION: Record<string, string> = {
  failed: "Its last run has failed, and no run has succeeded since.",
  hanging: "Its run has lasted for longer than its period. No other run can begin until that one ends.",
  overdue: "A run is missing. Either no host starts the job, or another holder of its resource is in the way.",
};

export function JobView({ resource }: { resource: string }) {
  const path = jobPath(resource);
  const polled = usePoll<Job & { revision: number }>(path, EVERY_MS);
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

function JobFacts({ job, sentAt }: { job: Job; sentAt: number }) {
  return (
    <>
      {job.needsAttention && <p class="note bad">This job needs attention. {ATTENTION[job.state]}</p>}
      <dl class="facts holder">
        <Fact name="schedule">{schedule(job)}</Fact>
        <Fact name="due">
          <Due job={job} sentAt={sentAt} /> {job.dueAt !== undefined && <span class="dim">{utc(job.dueAt)}</span>}
        </Fact>
        {job.attempts !== undefined && (
          <Fact name="attempts used">
            {count(job.attemptsUsed)} of {count(job.attempts)}
          </Fact>
        )}
        <Fact name="standbys">{count(job.standbys)}</Fact>
      </dl>
      <Run title="Current run" run={job.currentRun} sentAt={sentAt} none="It isn't running." />
      <Run title="Last success" run={job.lastSuccess} sentAt={sentAt} none="No success is recorded." />
      <Run title="Last failure" run={job.lastFailure} sentAt={sentAt} none="No failure is recorded." />
    </>
  );
}

function Run({ title, run, sentAt, none }: { title: string; run: JobRun | undefined; sentAt: number; none: string }) {
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      {run ? (
        <dl class="facts holder">
          <Fact name="owner">
            <Foreign text={run.owner} />
          </Fact>
          <Fact name="token">
            <span class="token">{run.fencingToken}</span>
          </Fact>
          <Fact name="began">{utc(run.beganAt)}</Fact>
          {run.endedAgoMs === undefined ? (
            <Fact name="running for">
              <Elapsed ms={run.durationMs} sentAt={sentAt} />
            </Fact>
          ) : (
            <Fact name="ended">
              <Elapsed ms={run.endedAgoMs} sentAt={sentAt} /> ago <span class="dim">{run.end} after {duration(run.durationMs)}</span>
            </Fact>
          )}
        </dl>
      ) : (
        <Empty>{none}</Empty>
      )}
    </section>
  );
}
