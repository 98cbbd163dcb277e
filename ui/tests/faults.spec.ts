// What goes wrong shows within five seconds: a dead leader, a node that is silent, a lost quorum, a hot queue, a stopped holder.
import { spawn } from "node:child_process";
import { Cluster, KUNCI, until } from "./fixtures/cluster";
import { Native } from "./fixtures/native";
import { expect, rowsOf, screens, test as base } from "./fixtures/test";

/** A cluster of its own for each test: they break it. */
const test = base.extend<{ replication: string; own: Cluster }>({
  replication: ["quorum", { option: true }],
  own: async ({ replication, complaints }, use, info) => {
    const cluster = await Cluster.start(replication);
    await use(cluster);
    if (info.status !== info.expectedStatus) cluster.keepLogs(info.outputPath("nodes"));
    await cluster.stop();
    // A node that is gone makes the browser complain.
    complaints.length = 0;
  },
});

test("a leader that dies is seen, and who leads then", async ({ page, own }) => {
  const leader = await own.leader();
  const follower = (leader + 1) % 3;
  const id = await own.id(leader);
  const native = await Native.open(own);
  await native.hold(Array.from({ length: 400 }, (_, index) => `orders/${index}`), (index) => `worker-${index % 20}`);
  native.close();
  await page.goto(`${own.url(follower)}/`);
  await expect(page.locator(`tr[data-node="${id}"]`)).toHaveAttribute("data-role", "leader");
  own.signal(leader, "SIGKILL");
  const dead = page.locator(`tr[data-node="${id}"][data-healthy=false]`);
  await expect(dead).toBeVisible();
  await expect(page.locator("tr[data-role=leader][data-healthy=true]")).toHaveCount(1);
  await expect(page.locator(".banner")).toContainText(`node ${id} isn't heard of`);
  // The first line says what follows from it.
  await expect(page.locator(".banner p").first()).toContainText(`node ${id} is down: if one more fails, nobody gets or renews a lock`);
  await expect(page.locator(".facts div", { hasText: "last election" })).toContainText(`node ${id} → node`);
  // Rates need a few samples.
  await expect(page.locator(".tile", { hasText: "grants" })).toContainText("/s");
  await screens(page, "leader-dead");
});

test("a node that dies says so on its own page, which leads to the others", async ({ page, own }) => {
  const leader = await own.leader();
  const other = await own.id((leader + 1) % 3);
  await page.goto(`${own.url(leader)}/`);
  await expect(page.locator("[data-state=live]")).toBeVisible();
  own.signal(leader, "SIGKILL");
  await expect(page.locator("[data-state='no answer']")).toBeVisible();
  await expect(page.locator(".banner [data-level=bad]")).toContainText("doesn't answer");
  await expect(page.locator("[data-old=true]")).toBeVisible();
  await screens(page, "node-dead");
  await page.locator(".banner").getByRole("link", { name: `node ${other}` }).click();
  await expect(page.locator("[data-state=live]")).toBeVisible();
});

test("a node that hangs is told from one that answers", async ({ page, own }) => {
  await page.goto(`${own.url(2)}/#/locks`);
  await expect(page.locator("[data-state=live]")).toBeVisible();
  own.signal(2, "SIGSTOP");
  await expect(page.locator("[data-state='no answer']")).toBeVisible();
  own.signal(2, "SIGCONT");
  await expect(page.locator("[data-state=live]")).toBeVisible();
  await expect(page.locator(".banner [data-level=bad]")).toHaveCount(0);
});

test("without a quorum the page says that nobody leads, and that what it shows is old", async ({ page, own }) => {
  await own.acquire("quorum/a", "worker-1");
  await page.goto(`${own.url(0)}/#/locks`);
  await expect(page.locator(".rows .body .row")).toHaveCount(1);
  own.signal(1, "SIGKILL");
  own.signal(2, "SIGKILL");
  await expect(page.locator("[data-state='no leader']")).toBeVisible();
  const red = page.locator(".banner [data-level=bad]");
  await expect(red).toContainText(/^No leader.*no quorum/);
  // The other nodes are dead, so their dashboards are no advice.
  await expect(red.getByRole("link")).toHaveCount(0);
  await expect(page.locator(".note.bad")).toContainText(/no_leader|no_quorum/);
  await expect(page.locator("[data-old=true]")).toBeVisible();
  // What was seen last stays.
  await expect(page.locator(".rows .body .row")).toContainText("quorum/a");
  await screens(page, "no-leader");
});

test.describe("far from Greenwich", () => {
  test.use({ timezoneId: "Asia/Jakarta" });

  test("an event has one time in UTC, in every view and after an outage", async ({ page, own }) => {
    await page.goto(`${own.url(0)}/#/events?prefix=dated`);
    await expect(page.locator("[data-stream=open]")).toBeVisible();
    const before = Date.now();
    await own.acquire("dated", "worker-1");
    const after = Date.now();
    const time = await rowsOf(page, "Events").locator("time").innerText();
    const shown = Date.parse(time.replace(/^(\S+) (\S+) UTC$/, "$1T$2Z"));
    expect([time.endsWith(" UTC"), shown > before - 1_000, shown <= after]).toEqual([true, true, true]);

    // The cluster's own time stands still meanwhile.
    for (const node of [0, 1, 2]) own.signal(node, "SIGSTOP");
    await page.waitForTimeout(3_000);
    for (const node of [0, 1, 2]) own.signal(node, "SIGCONT");
    await page.getByRole("link", { name: "dated" }).click();
    await page.getByRole("button", { name: "Read the audit log" }).click();
    await expect(page.locator("time")).toHaveText([time, time, time]);
  });
});

test("a cluster with a leader that grants no lock is red, and the first line says why", async ({ page, own }) => {
  const first = page.locator(".banner p").first();
  await own.acquire("only", "worker-1");
  await page.goto(`${own.url(1)}/`);
  await own.call("PUT", "/closures/all", { prefix: "", reason: "<b>move</b>" });
  await expect(first).toHaveText("No lock is granted: every resource is closed until it is opened (<b>move</b>).");
  await expect(first).toHaveAttribute("data-level", "bad");
  await expect(page.locator(".state.bad")).toHaveText("not granting");
  await screens(page, "not-granting");

  await own.call("DELETE", "/closures/all");
  await expect(page.locator("[data-state=live]")).toBeVisible();
  await own.call("PUT", "/policy", { replaces: 0, policy: { stateBytesMax: 1_000 } });
  await expect(first).toContainText("No lock is granted: the policy's limit stateBytesMax");
});

test("a queue that fills and a holder that is stopped are seen, and the next one gets the lock", async ({ page, own }) => {
  await page.goto(`${own.url(0)}/#/hot`);
  const command = ["exec", "jobs/nightly", "--ttl", "6s", "--owner", "worker-stopped", "--", "sleep", "120"];
  const holder = spawn(KUNCI, ["exec", "--endpoints", own.url(0), ...command.slice(1)], { stdio: "ignore", detached: true });
  const signal = (name: NodeJS.Signals) => process.kill(-(holder.pid ?? 0), name);
  try {
    await until("the holder has the lock", async () => (await own.status("jobs/nightly")).held === true);
    const native = await Native.open(own);
    await native.queue("jobs/nightly", 500, (index) => `worker-${index}`);
    const hottest = page.locator(".rows .body .row").first();
    await expect(hottest).toContainText("jobs/nightly");
    await expect(hottest.locator(".waiting")).toHaveText("500");
    await screens(page, "hot-queue");

    signal("SIGSTOP");
    await page.goto(`${own.url(0)}/#/expiring`);
    const late = page.locator(".rows .body .row", { hasText: "worker-stopped" });
    await expect(late.locator(".bar.warn")).toBeVisible();
    await screens(page, "holder-stopped");
    await page.goto(`${own.url(0)}/#/lock/jobs%2Fnightly`);
    const past = page.getByRole("table", { name: "History" }).locator(".body .row");
    await expect(past.filter({ hasText: "expired" })).toBeVisible();
    await expect(page.locator(".holder")).toContainText("worker-0");
    await screens(page, "holder-expired");
    native.close();
  } finally {
    signal("SIGKILL");
  }
});

test.describe("a priority cluster", () => {
  test.use({ replication: "priority" });

  test("says that it is best effort, and that one node is enough", async ({ page, own }) => {
    await page.goto(`${own.url(2)}/`);
    await expect(page.locator(".banner")).toContainText("Best effort: this cluster serves without a quorum");
    await expect(page.locator(".banner p").first()).toContainText("all 3 nodes are up, and 2 may fail");
    own.signal(0, "SIGKILL");
    await expect(page.locator(".banner p").first()).toContainText("node 1 is down, and 1 more may fail");
  });
});
