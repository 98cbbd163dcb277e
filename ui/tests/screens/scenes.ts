// The scenes that the documentation shows. Each waits until the page shows its subject, and then writes a file to docs/screens.
import { setTimeout as sleep } from "node:timers/promises";
import { test as base, expect, type Page } from "@playwright/test";
import { PHONE } from "../fixtures/phone";
import { Shop } from "./shop";

/** Narrow enough to stay legible in a column of text. */
const WIDTH = 1100;
const ROW = ".rows .body .row";

const test = base.extend<{ shop: Shop }>({
  shop: async ({ page }, use) => {
    const shop = new Shop();
    await use(shop);
    await shop.stop();
    await page.close();
  },
});

test("a cluster in three zones", async ({ page, shop }) => {
  await shop.startCluster("eu-west-1");
  await startClients(shop);
  for (const scene of [rates, locks, hotQueue, stoppedHolder, maintenance, deadNodes]) {
    await test.step(scene.name, () => scene(page, shop));
  }
});

test("cells in three regions", async ({ page, shop }) => {
  for (const region of ["us-east-1", "eu-west-1", "ap-south-1"]) await shop.startCluster(region);
  await shop.run(`cells join eu ${shop.address(3)} --root-name us`);
  await shop.run(`cells join asia ${shop.address(6)}`);
  await shop.run("cells assign billing eu");
  await shop.run("cells spread orders");
  for (let order = 48_210; order < 48_330; order += 1) await shop.hold(`orders/${order}`, `checkout-${order % 8}`);
  // The move waits for a lock that was taken together with a name that stays.
  const resources = ["reports/stock-value", "stock/recount"];
  await shop.call("POST", "/acquire", { clientId: "reporter-2", resources, leaseDurationMs: 600_000 });
  await shop.call("POST", "/cells/move", { namespace: "reports", to: "eu" });
  await open(page, shop, "cells", 680);
  await expect(page.getByRole("region", { name: "Move of reports" })).toContainText("reporter-2");
  await take(page, "cells-light");
});

test("the jobs of a fleet", async ({ page, shop }) => {
  await shop.startCluster("eu-west-1");
  const run = async (resource: string, owner: string, schedule: object, outcome: object) => {
    const { leaseId } = await shop.acquire(resource, owner, schedule);
    await shop.call("POST", `/locks/${encodeURIComponent(resource)}/release`, { leaseId, ...outcome });
  };
  const at = (cron: string) => ({ cron, tz: "Europe/Berlin" });
  await run("jobs/backup", "db-1", at("30 2 * * *"), { cause: "exit code 1" });
  await run("jobs/backup", "db-2", at("30 2 * * *"), { done: true });
  await run("jobs/expire-carts", "web-3", { everyMs: 5_400_000 }, { done: true });
  await shop.hold("jobs/import-prices", "worker-7", at("0 6 * * mon-fri"));
  await shop.hold("jobs/poll-payments", "worker-8", { everyMs: 5_000 });
  await run("jobs/sales-report", "web-1", at("0 5 * * *"), { cause: "exit code 3" });
  await run("jobs/sync-stock", "web-2", { everyMs: 10_000 }, { done: true });
  await open(page, shop, "jobs", 440);
  await expect(page.locator(`${ROW} .state.bad`)).toHaveText(["hanging", "failed", "overdue"]);
  await take(page, "jobs-light");
});

async function startClients(shop: Shop): Promise<void> {
  await shop.work("deploy/production", "pipeline-8812", 1_500);
  await shop.hold("deploy/production", "pipeline-8815", { leaseDurationMs: 120_000, metadata: "storefront 4.12.0" });
  await shop.hold("billing/invoice-run", "invoicer-2", { leaseDurationMs: 60_000, metadata: "batch 14 of 20" });
  for (const owner of ["storefront-1", "storefront-2"]) await shop.hold("catalog/prices", owner, { mode: "shared" });
  await shop.hold("cron/nightly-backup", "db-2", { leaseDurationMs: 300_000 });
  await shop.hold("leader/scheduler", "scheduler-0");
  await shop.hold("ml/gpus", "train-ranking", { permits: 4, permitsOf: 8, metadata: "run 212" });
  await shop.hold("ml/gpus", "train-fraud", { permits: 3, permitsOf: 8, metadata: "run 87" });
  shop.queue("ml/gpus", "train-search", { permits: 4, permitsOf: 8 });
  for (const owner of ["pipeline-8816", "pipeline-8819"]) shop.queue("deploy/production", owner);
  shop.queue("leader/scheduler", "scheduler-1");
  let order = 48_210;
  for (const n of [1, 2, 3, 4, 5]) shop.repeat(() => shop.work(`orders/${order++}`, `checkout-${n}`, 400));
  for (const n of [1, 2]) shop.repeat(() => shop.work("stock/sku-20417", `warehouse-${n}`, 60));
}

async function rates(page: Page, shop: Shop): Promise<void> {
  await open(page, shop, "rates", 760);
  // The page collects the points of its plots while it is open.
  await sleep(40_000);
  await take(page, "rates-light");
}

async function locks(page: Page, shop: Shop): Promise<void> {
  await open(page, shop, "locks", 560);
  await expect(page.locator(ROW, { hasText: "ml/gpus" })).toContainText("train-ranking");
  await take(page, "locks-light");
  await page.setViewportSize({ ...PHONE, height: 644 });
  await take(page, "phone-light");
  await open(page, shop, "lock/deploy%2Fproduction", 708);
  await expect(page.getByRole("table", { name: "History" })).toContainText("released");
  await take(page, "lock-dark");
  await open(page, shop, "lock/ml%2Fgpus", 704);
  await expect(page.getByRole("table", { name: "Waiters" })).toContainText("train-search");
  await take(page, "holders-light");
}

async function hotQueue(page: Page, shop: Shop): Promise<void> {
  await shop.hold("payments/ledger", "reconciler-1");
  await open(page, shop, "hot", 360);
  for (let n = 1; n <= 64; n += 1) {
    shop.queue("payments/ledger", `payments-${n}`);
    await sleep(80);
  }
  await expect(page.locator(`${ROW} .waiting`).first()).toHaveText("64");
  await take(page, "hot-queue-light");
}

async function stoppedHolder(page: Page, shop: Shop): Promise<void> {
  await shop.acquire("search/reindex", "indexer-3", { leaseDurationMs: 15_000 });
  const { fencingToken } = await shop.acquire("reports/monthly", "reporter-2", { leaseDurationMs: 3_600_000 });
  await open(page, shop, "expiring", 410);
  await expect(page.locator(ROW, { hasText: "indexer-3" }).locator(".bar.warn")).toBeVisible({ timeout: 15_000 });
  await take(page, "holder-stopped-light");
  await open(page, shop, "lock/reports%2Fmonthly", 600);
  await page.getByRole("button", { name: "Force release…" }).click();
  await page.getByLabel("Type the token").fill(String(fencingToken));
  await page.getByLabel("Reason").fill("the report of reporter-2 hangs");
  await take(page, "force-release-light");
  await page.keyboard.press("Escape");
}

async function maintenance(page: Page, shop: Shop): Promise<void> {
  await shop.call("PUT", "/closures/db-upgrade", { prefix: "billing/", reason: "database upgrade", forMs: 7_200_000 });
  await shop.call("PUT", "/closures/freeze", { resource: "deploy/production", reason: "no deploys during the sale" });
  await open(page, shop, "locks", 440);
  await expect(page.getByRole("region", { name: "Maintenance blocks" }).locator("p")).toHaveCount(2);
  await take(page, "closures-light");
  await shop.run("open billing/ --prefix");
  await shop.run("open deploy/production");
}

async function deadNodes(page: Page, shop: Shop): Promise<void> {
  await open(page, shop, "cluster", 520, 1);
  await expect(page.locator("tr[data-node='1']")).toHaveAttribute("data-role", "leader");
  await shop.kill(0);
  await expect(page.locator(".banner")).toContainText("node 1 is down");
  await expect(page.locator("tr[data-role=leader][data-healthy=true]")).toBeVisible();
  // Rates need a few samples.
  await sleep(5_000);
  await take(page, "leader-dead-light");
  await open(page, shop, "locks", 486, 1);
  await expect(page.locator(ROW).first()).toContainText("billing/invoice-run");
  await shop.kill(2);
  await expect(page.locator("[data-state='no leader']")).toBeVisible();
  await expect(page.locator("[data-old=true]")).toBeVisible({ timeout: 15_000 });
  await take(page, "no-leader-dark");
}

async function open(page: Page, shop: Shop, view: string, height: number, node = 0): Promise<void> {
  await page.setViewportSize({ width: WIDTH, height });
  await page.goto(`http://${shop.address(node)}/#/${view}`);
  await expect(page.locator("[data-state=live]")).toBeVisible();
}

async function take(page: Page, name: `${string}-${"light" | "dark"}`): Promise<void> {
  await page.emulateMedia({ colorScheme: name.endsWith("-dark") ? "dark" : "light" });
  await page.mouse.move(0, 0);
  // The page draws itself anew for another size or other colours.
  await sleep(500);
  await page.screenshot({ path: `../docs/screens/${name}.png` });
}
