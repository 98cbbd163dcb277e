// The views of jobs answer whether a job has succeeded, and mark those that need attention.
import type { Cluster } from "./fixtures/cluster";
import { expectFitsPhone, expectUncut, PHONE } from "./fixtures/phone";
import { expect, screens, test } from "./fixtures/test";

const ROW = ".rows .body .row";
const DAILY = { everyMs: 86_400_000 };

async function run(cluster: Cluster, resource: string, owner: string, outcome: "done" | "failed", schedule: object = DAILY): Promise<void> {
  const { leaseId } = await cluster.acquire(resource, owner, schedule);
  await cluster.release(resource, leaseId, outcome === "done" ? { done: true } : {});
}

test("the list shows each job's state, runs and due time, and can be narrowed to those that need attention", async ({ page, cluster }) => {
  await run(cluster, "nightly/backup", "db-1", "failed");
  await run(cluster, "nightly/backup", "db-2", "done");
  await run(cluster, "nightly/cleanup", "web-3", "done", { atLeastMs: 3_600_000 });
  await cluster.acquire("nightly/import", "worker-7", DAILY);
  await cluster.acquire("nightly/poll", "worker-8", { everyMs: 1_000 });
  await run(cluster, "nightly/report", "web-1", "failed");
  await run(cluster, "nightly/sync", "web-2", "done", { everyMs: 1_000 });
  await page.goto(`${cluster.url(1)}/#/jobs?prefix=nightly/`);
  const rows = page.locator(ROW);
  await expect(rows.locator(".state")).toHaveText(["done", "done", "running", "hanging", "failed", "overdue"]);
  await expect(rows.locator(".state.bad")).toHaveText(["hanging", "failed", "overdue"]);
  await expect(page.locator("[data-count]")).toHaveText("6 jobs, 3 need attention");
  await expect(rows.first().getByRole("cell")).toHaveText(["nightly/backup", "done", "every 1 d", /ago db-2$/, /ago db-1$/, "none", /^in 23 h/]);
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
  await expect(page.locator(".view .note.bad")).toContainText("Its last run has failed");
  await expect(page.getByRole("region", { name: "Last failure" })).toContainText(/<b>web-1<\/b>.* UTC.*released after/);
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
