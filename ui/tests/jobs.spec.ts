// The views of jobs answer whether a job has succeeded, and mark those that need attention.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type Cluster, KUNCI } from "./fixtures/cluster";
import { Native } from "./fixtures/native";
import { expectFitsPhone, expectUncut, PHONE } from "./fixtures/phone";
import { expect, rowsOf, screens, test } from "./fixtures/test";

const ROW = ".rows .body .row";
const DAILY = { everyMs: 86_400_000, retryAfterMs: 0 };
/** Once a year and half a year from now, so that no scheduled time comes while a test runs. */
const YEARLY = { cron: `0 5 1 ${((new Date().getUTCMonth() + 6) % 12) + 1} *`, tz: "Asia/Kolkata" };

async function run(cluster: Cluster, resource: string, owner: string, outcome: "done" | "failed", schedule: object = DAILY): Promise<void> {
  const { leaseId } = await cluster.acquire(resource, owner, schedule);
  await cluster.release(resource, leaseId, outcome === "done" ? { done: true } : {});
}

test("the list shows each job's state, runs and due time, and can be narrowed to those that need attention", async ({ page, cluster }) => {
  await run(cluster, "nightly/backup", "db-1", "failed");
  await run(cluster, "nightly/backup", "db-2", "done");
  await run(cluster, "nightly/cleanup", "web-3", "done", { atLeastMs: 3_600_000 });
  await cluster.acquire("nightly/import", "worker-7", { everyMs: 1_470 * 60_000 });
  await cluster.acquire("nightly/poll", "worker-8", { everyMs: 1_000 });
  await run(cluster, "nightly/report", "web-1", "failed");
  await run(cluster, "nightly/sync", "web-2", "done", { cron: "* * * * * *", tz: "Europe/Berlin" });
  await page.goto(`${cluster.url(1)}/#/jobs?prefix=nightly/`);
  const rows = page.locator(ROW);
  await expect(rows.locator(".state")).toHaveText(["done", "done", "running", "hanging", "failed", "overdue"]);
  await expect(rows.locator(".state.bad")).toHaveText(["hanging", "failed", "overdue"]);
  await expect(page.locator("[data-count]")).toHaveText("6 jobs, 3 need attention");
  await expect(rows.first().getByRole("cell")).toHaveText(["nightly/backup", "done", "every 1 d", /ago db-2$/, /ago db-1it released its lock/, "none", /^in 23 h/]);
  const schedules = ["every 1 d", "at least 1 h", "every 1 d 30 m", "every 1 s", "every 1 d", "* * * * * * in Europe/Berlin"];
  await expect(rows.locator("[data-label=schedule]")).toHaveText(schedules);
  await expect(rows.nth(2).getByRole("cell").nth(5)).toHaveText(/^for .* worker-7$/);
  await expect(rows.last().getByRole("cell").last()).toHaveText(/ ago$/);
  await screens(page, "jobs");
  const isCut = (state: Element) => state.parentElement?.scrollWidth !== state.parentElement?.clientWidth;
  for (const size of [PHONE, { width: 1280, height: 800 }]) {
    await page.setViewportSize(size);
    for (const state of await rows.locator(".state.bad").all()) expect(await state.evaluate(isCut)).toBe(false);
  }

  await page.getByRole("link", { name: "Show only those that need attention" }).click();
  await expect(rows.getByRole("link")).toHaveText(["nightly/poll", "nightly/report", "nightly/sync"]);
  await page.getByRole("searchbox").fill("nightly/r");
  await expect(rows).toHaveCount(1);
  await expect(page.locator(".curls")).toContainText("/jobs?prefix=nightly%2Fr&attention=true");
  await run(cluster, "nightly/report", "web-2", "done");
  await expect(page.locator(".empty")).toHaveText("No job whose name begins with nightly/r needs attention.");
});

test("a job leads to its lock, whose history tells a done run from a failed one", async ({ page, cluster, complaints }) => {
  await run(cluster, "single/report", "<b>web-1</b>", "failed");
  await page.goto(`${cluster.url(0)}/#/jobs?prefix=single/`);
  await page.getByRole("link", { name: "single/report" }).click();
  await expect(page.locator(".view .note.bad")).toContainText("Its last run has failed: it released its lock without reporting a success");
  await expect(page.getByRole("region", { name: "Last failure" })).toContainText(/<b>web-1<\/b>.* UTC.*ago after/);
  await expect(page.locator(".facts").first()).toContainText("1 of 3");
  await screens(page, "job");

  await run(cluster, "single/report", "web-2", "done");
  await expect(page.getByRole("region", { name: "Last success" })).toContainText("web-2");
  await expect(page.locator(".view .note.bad")).toHaveCount(0);
  await page.getByRole("link", { name: "Its lock and history" }).click();
  await expect(page.getByRole("table", { name: "History" }).locator(".body .row")).toHaveText([/web-2.*job done/, /granted/, /web-1.*job failed/, /granted/]);
  await expect(page.locator(".head .state")).toHaveText("done");
  await page.goto(`${cluster.url(0)}/#/locks?prefix=single/`);
  await expect(page.locator(".held-by")).toHaveText("done");

  await page.goto(`${cluster.url(0)}/#/job/single%2Freport`);
  await expect(page.getByRole("region", { name: "Last success" })).toBeVisible();
  await cluster.call("DELETE", "/jobs/single%2Freport");
  await expect(page.locator(".empty")).toHaveText([/^This job has no record/]);
  await page.goto("about:blank");
  // The browser logs the answer for a job without a record.
  complaints.splice(0, Infinity, ...complaints.filter((complaint) => !complaint.includes("status of 404")));
});

test("a job's page says why each run has failed, and keeps the last ten", async ({ page, cluster }) => {
  const exec = async (owner: string, ...command: string[]) => {
    const job = ["causes/report", "--cron", YEARLY.cron, "--tz", YEARLY.tz, "--attempts", "20", "--retry-after", "0s"];
    await once(spawn(KUNCI, ["exec", ...job, "--endpoints", cluster.url(0), "--owner", owner, "--", ...command], { stdio: "ignore" }), "exit");
  };
  const start = { ...YEARLY, attempts: 20, retryAfterMs: 0 };
  await exec("web-1", "sh", "-c", "exit 3");
  await exec("web-2", "sh", "-c", "kill -KILL $$");
  await exec("web-3", "/missing/send-report");
  const { fencingToken } = await cluster.acquire("causes/report", "web-4", start);
  await cluster.call("POST", "/locks/causes%2Freport/force-release", { fencingToken, reason: "its disk is full", now: true });
  await page.goto(`${cluster.url(1)}/#/jobs?prefix=causes/`);
  await expect(page.locator(`${ROW} [data-label="last failure"]`)).toContainText("an operator forced it: its disk is full");

  await page.getByRole("link", { name: "causes/report" }).click();
  await exec("web-5", "true");
  const runs = rowsOf(page, "Last runs");
  const outcomes = ["done", "failed an operator forced it: its disk is full", /^failed .*\/missing\/send-report/, /^failed .*signal 9/, "failed exit code 3"];
  await expect(runs.locator("[data-label=outcome]")).toHaveText(outcomes);
  const scheduled = /\d{4}-\d\d-01 05:00:00 \+05:30/;
  await expect(runs.nth(1).getByRole("cell")).toHaveText([/^failed/, "web-4", / UTC$/, / s$/, String(fencingToken), scheduled]);
  await expect(page.getByRole("region", { name: "Last success" })).toContainText(scheduled);
  await expect(page.locator(".facts").first()).toContainText(`${YEARLY.cron} in Asia/Kolkata`);
  await screens(page, "job-runs");

  for (const host of [6, 7, 8, 9, 10, 11]) await run(cluster, "causes/report", `web-${host}`, "done", { ...start, again: true });
  await expect(runs.locator("[data-label=owner]")).toHaveText([11, 10, 9, 8, 7, 6, 5, 4, 3, 2].map((host) => `web-${host}`));
});

test("a job and its lock say that they pause after a failed run, and for how long", async ({ page, cluster }) => {
  await run(cluster, "pausing/report", "web-1", "failed", { everyMs: 86_400_000, retryAfterMs: 5_400_000 });
  const native = await Native.open(cluster);
  await native.queue("pausing/report", 1, () => "web-2", "every=86400", "retry_after=5400");
  await page.goto(`${cluster.url(0)}/#/job/pausing%2Freport`);
  await expect(page.locator(".facts").first()).toContainText("the next attempt may begin in 1 h");
  await screens(page, "job-paused");
  await page.getByRole("link", { name: "Its lock and history" }).click();
  await expect(page.locator(".head .state")).toHaveText("paused");
  await expect(page.locator(".empty").first()).toContainText("Its job pauses after a failed run, so nobody gets it for 1 h");
  await expect(rowsOf(page, "History").nth(1).getByRole("cell").last()).toHaveText("job failed");
  await page.goto(`${cluster.url(0)}/#/locks?prefix=pausing/`);
  await expect(page.locator(".held-by")).toHaveText("paused after a failed run");
  native.close();
});

test("a job's page names the closure that keeps it from running", async ({ page, cluster }) => {
  await run(cluster, "shut/report", "web-1", "done");
  await cluster.call("PUT", "/closures/shut", { prefix: "shut/", reason: "<b>move</b>" });
  await page.goto(`${cluster.url(0)}/#/job/shut%2Freport`);
  await expect(page.locator(".facts").first()).toContainText("no run begins until the closure ends: <b>move</b>");
  await cluster.call("DELETE", "/closures/shut");
  await expect(page.locator(".facts").first()).not.toContainText("closure");
});

test("an overdue job is explained by its calendar or by its period", async ({ page, cluster }) => {
  await run(cluster, "late/calendar", "web-1", "done", { cron: "* * * * * *" });
  await run(cluster, "late/period", "web-1", "done", { everyMs: 1_000 });
  await page.goto(`${cluster.url(0)}/#/job/late%2Fcalendar`);
  await expect(page.locator(".view .note.bad")).toContainText("A scheduled time has had no run");
  await page.goto(`${cluster.url(0)}/#/job/late%2Fperiod`);
  await expect(page.locator(".view .note.bad")).toContainText("half a period after one was due");
});

test("a long list has further pages that keep the prefix, and the views of jobs fit a phone", async ({ page, cluster }) => {
  const names = ["a", "b", "c"].map((name) => `paged/tenants/acme-corporation/invoices/monthly-statement-${name}`);
  for (const name of [...names, "unpaged"]) await run(cluster, name, "invoice-worker-7d9f8b6c5d-production-eu-west-x2x9k", "done");
  await page.route(/\/jobs\?/, (route) => route.continue({ url: route.request().url().replace("limit=1000", "limit=2") }));
  await page.setViewportSize(PHONE);
  await page.goto(`${cluster.url(0)}/#/jobs?prefix=paged/`);
  const links = page.locator(ROW).getByRole("link");
  await expect(links).toHaveText(names.slice(0, 2));
  await expect(page.locator("[data-count]")).toHaveText("2 jobs on this page");
  await expectUncut(links.first().locator("bdi"));
  await expectFitsPhone(page, "jobs");
  await screens(page, "phone-jobs");
  await page.getByRole("link", { name: "Next page" }).click();
  await expect(links).toHaveText(names.slice(2));
  await links.click();
  await expect(page.getByRole("region", { name: "Last success" })).toContainText("invoice-worker");
  await expectFitsPhone(page, "job");
  await screens(page, "phone-job");
});
