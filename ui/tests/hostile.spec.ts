// What comes from the cluster is text, whatever it looks like.
import { expect, rowsOf, test } from "./fixtures/test";

const MARKUP = `<img src=x onerror="document.title='caught'"><script>document.title='caught'</script>`;

test("names, owners and metadata are never markup", async ({ page, cluster }) => {
  const name = `evil/${MARKUP}`;
  await cluster.acquire(name, MARKUP, { metadata: MARKUP });
  await page.goto(`${cluster.url(0)}/#/locks?prefix=evil/`);
  const row = page.locator(".rows .body .row").first();
  await expect(row).toContainText("<script>");
  await row.getByRole("link").click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);
  await expect(page.locator(".holder")).toContainText("onerror");
  await expect(page.locator("img, #app script")).toHaveCount(0);
  expect(await page.title()).toBe(`${name} · kunci`);
});

test("the cause of a failed run is never markup, and hides nothing", async ({ page, cluster }) => {
  const { leaseId } = await cluster.acquire("caused/job", "cron-1", { everyMs: 86_400_000 });
  await cluster.release("caused/job", leaseId, { cause: `${MARKUP}\u200b` });
  const shown = `${MARKUP}⟨U+200B⟩`;
  await page.goto(`${cluster.url(0)}/#/jobs?prefix=caused/`);
  await expect(rowsOf(page, "Jobs")).toContainText(shown);
  await page.getByRole("link", { name: "caused/job" }).click();
  await expect(page.getByRole("region", { name: "Last failure" })).toContainText(shown);
  await expect(page.locator(".view .note.bad")).toContainText(shown);
  await expect(rowsOf(page, "Last runs")).toContainText(shown);
});

test("a name that looks like a path, a query or a route leads to its own lock", async ({ page, cluster }) => {
  for (const name of [".", "..", "-", "../cluster", "a?limit=1&x=%2F#/hot", "100%/ünï/日本", "javascript:alert(1)"]) {
    const { leaseId } = await cluster.acquire(name, "worker-1");
    await page.goto(`${cluster.url(0)}/#/locks?${new URLSearchParams({ prefix: name })}`);
    await page.getByRole("link", { name, exact: true }).click();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);
    await expect(page.locator(".holder")).toContainText("worker-1");
    await expect(rowsOf(page, "History")).toContainText("granted");
    await page.reload();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);
    await cluster.release(name, leaseId);
  }
});

test("a job whose name is only dots opens", async ({ page, cluster }) => {
  for (const name of [".", ".."]) {
    const { leaseId } = await cluster.acquire(name, "cron-1", { everyMs: 86_400_000 });
    await page.goto(`${cluster.url(1)}/#/jobs?prefix=.`);
    await page.getByRole("link", { name, exact: true }).click();
    await expect(page.getByRole("region", { name: "Current run" })).toContainText("cron-1");
    await cluster.release(name, leaseId);
  }
});

test("a typed address shows the lock that it names, whatever its characters", async ({ page, cluster }) => {
  for (const name of ["report/nightly", "report/a/b/", "what?now=1&x", "50%", "%zz/ü b", "a#b+c"]) {
    await cluster.acquire(name, "typist");
    await page.goto(`${cluster.url(0)}/#/lock/${name}`);
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);
    await expect(page.locator(".holder")).toContainText("typist");
  }
  await page.goto(`${cluster.url(0)}/#/locks?prefix=what?now`);
  await expect(page.getByRole("searchbox")).toHaveValue("what?now");
  await page.goto(`${cluster.url(0)}/#/locks/report/nightly`);
  await expect(page.locator(".empty")).toContainText("There is no view");
});

test("an error in one view spares the others", async ({ page, cluster, complaints }) => {
  await cluster.acquire("spared", "worker-1");
  await page.route(/\/hot\?/, (route) => route.fulfill({ json: { locks: [{}], revision: 1 } }));
  await page.goto(`${cluster.url(0)}/#/hot`);
  await expect(page.getByRole("alert")).toContainText("This part of the page has failed");
  await expect(page.locator("[data-state=live]")).toBeVisible();
  await page.goto(`${cluster.url(0)}/#/locks?prefix=spared`);
  await expect(rowsOf(page, "Locks")).toContainText("worker-1");
  // The page logs the error that it has caught.
  expect(complaints.splice(0).filter((complaint) => !complaint.startsWith("console: TypeError"))).toEqual([]);
});

test("characters that hide or turn text around are shown", async ({ page, cluster }) => {
  await cluster.acquire("hidden/\u202eabc", "worker\u200b-1");
  await page.goto(`${cluster.url(0)}/#/locks?prefix=hidden/`);
  const row = page.locator(".rows .body .row").first();
  await expect(row).toContainText("hidden/⟨U+202E⟩abc");
  await expect(row).toContainText("worker⟨U+200B⟩-1");
});

test("the page can't be framed, and asks nobody but its node", async ({ page, cluster }) => {
  const response = await page.goto(`${cluster.url(0)}/`);
  const policy = response?.headers()["content-security-policy"] ?? "";
  expect(policy).toContain("frame-ancestors 'none'");
  expect(policy).toContain("default-src 'none'");
  expect(policy).not.toContain("unsafe");
  const hosts = new Set<string>();
  page.on("request", (request) => hosts.add(new URL(request.url()).origin));
  for (const view of ["locks", "hot", "expiring", "events", "rates", "lock/a"]) {
    await page.goto(`${cluster.url(0)}/#/${view}`);
    await page.waitForTimeout(150);
  }
  expect([...hosts]).toEqual([cluster.url(0)]);
});
