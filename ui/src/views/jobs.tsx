// The jobs in order of name, each with its last success, last failure, current run and next due time.
import type { JobsBody } from "../api/types";
import { FederatedRows } from "../parts/federated-rows";
import { Due, JobState, RunSummary, Schedule } from "../parts/job";
import { PageLinks, pagePath } from "../parts/paging";
import { Search } from "../parts/search";
import { Empty, Foreign } from "../parts/text";
import { View } from "../parts/view";
import { count, plain } from "../parts/words";
import { chosenCell } from "../state/cells";
import { usePoll } from "../state/poll";
import { jobParameters, toJob, toJobs, type JobFilter } from "../state/route";

const EVERY_MS = 2_000;
const HEAD = ["job", "state", "schedule", "last success", "last failure", "current run", "due"];

export function JobsView({ filter, after }: { filter: JobFilter; after: string }) {
  const path = pagePath("jobs", after, jobParameters(filter));
  const polled = usePoll<JobsBody>(path, EVERY_MS, chosenCell);
  const { answer, error } = polled;
  const jobs = answer?.body.jobs ?? [];
  const cells = (index: number) => {
    const job = jobs[index];
    if (!job || !answer) return [];
    const { sentAt } = answer;
    return [
      <a href={toJob(job.resource)} tabIndex={-1}>
        <bdi>{plain(job.resource)}</bdi>
      </a>,
      <JobState job={job} />,
      <Schedule job={job} />,
      <RunSummary run={job.lastSuccess} sentAt={sentAt} />,
      <RunSummary run={job.lastFailure} sentAt={sentAt} />,
      <RunSummary run={job.currentRun} sentAt={sentAt} />,
      <Due job={job} sentAt={sentAt} />,
    ];
  };
  return (
    <View
      title="Jobs"
      fills
      scope="all cells"
      seen={{ polled, everyMs: EVERY_MS }}
      curl={[{ path }]}
      tools={
        <>
          <Search to={(prefix) => toJobs({ ...filter, prefix })} prefix={filter.prefix} />
          {answer && <Counts body={answer.body} isWhole={!after && answer.body.next === undefined} />}
          <a href={toJobs({ ...filter, attention: !filter.attention })}>{filter.attention ? "Show all jobs" : "Show only those that need attention"}</a>
          <PageLinks first={toJobs(filter)} after={after} next={answer?.body.next} />
        </>
      }
    >
      <FederatedRows
        label="Jobs"
        columns="jobs"
        head={HEAD}
        count={jobs.length}
        name={(index) => jobs[index]?.resource ?? String(index)}
        from={(index) => jobs[index]?.cell}
        cells={cells}
        empty={<Empty>{answer ? <Nothing filter={filter} after={after} /> : error ? "Could not be loaded." : "Loading…"}</Empty>}
      />
    </View>
  );
}

function Counts({ body: { jobs }, isWhole }: { body: JobsBody; isWhole: boolean }) {
  const marked = jobs.filter((job) => job.needsAttention).length;
  return (
    <span class="dim" data-count={jobs.length}>
      {jobs.length === 1 ? "1 job" : `${count(jobs.length)} jobs`}
      {!isWhole && " on this page"}
      {marked > 0 && ", "}
      {marked > 0 && <b class="bad">{marked === 1 ? "1 needs attention" : `${count(marked)} need attention`}</b>}
    </span>
  );
}

function Nothing({ filter: { prefix, attention }, after }: { filter: JobFilter; after: string }) {
  if (after) return <>There are no more jobs.</>;
  const which = prefix && (
    <>
      {" "}
      whose name begins with <Foreign text={prefix} />
    </>
  );
  if (attention) return <>No job{which} needs attention.</>;
  return (
    <>
      No job{which} has a record. A job gets one at its first start, such as <code>kunci exec NAME --cron '0 5 * * *' -- COMMAND</code>.
    </>
  );
}
