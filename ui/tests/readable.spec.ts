// At every width, each view shows all of its text, with the longest names and reasons, and with tokens of 16 digits.
import { randomBytes } from "node:crypto";
import type { Page } from "@playwright/test";
import { Cluster } from "./fixtures/cluster";
import { Native } from "./fixtures/native";
import { expect, rowsOf, screens, test as base } from "./fixtures/test";

const LOCK = "billing/tenants/acme-corporation/invoices/2026-11/batch-0001";
const OWNER = "invoice-worker-7d9f8b6c5d-production-eu-west-x2x9k";
const REASON = "the machine of this worker was shut down for a change of its disks, and nobody knows when it will be back";
const WIDTHS = [320, 390, 768, 1051, 1280];

const test = base.extend<{ own: Cluster }>({
  own: async ({ page }, use) => {
    const cluster = await Cluster.start();
    await use(cluster);
    await page.close();
    await cluster.stop();
  },
});

/** What can't be read without scrolling sideways or pointing at it. This runs in the page. */
function unreadable(): string[] {
  const faults: string[] = [];
  const root = document.querySelector("dialog[open]") ?? document.body;
  const texts = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  for (let text = texts.nextNode(); text; text = texts.nextNode()) {
    const [words, parent] = [text.textContent?.trim(), text.parentElement];
    if (!words || !parent || parent.closest(".header, thead, noscript, .uplot")) continue;
    const cell = parent.closest("[role=cell], td, nav a, dd");
    if (!parent.checkVisibility()) {
      if (cell) faults.push(`hidden: ${words}`);
      continue;
    }
    const range = document.createRange();
    range.selectNodeContents(text);
    const drawn = range.getBoundingClientRect();
    const frames = [document.documentElement, cell, parent.closest(".rows, nav, dialog")].flatMap((frame) => frame?.getBoundingClientRect() ?? []);
    const row = parent.closest("[role=row]")?.getBoundingClientRect();
    if (frames.some((frame) => drawn.left < frame.left - 1 || drawn.right > frame.right + 1)) faults.push(`cut: ${words}`);
    if (row && (drawn.top < row.top - 1 || drawn.bottom > row.bottom + 1)) faults.push(`outside its row: ${words}`);
    if (cell?.matches("nav a") && cell.getBoundingClientRect().width - drawn.width < 6) faults.push(`crowded: ${words}`);
    for (const { index } of text.textContent?.matchAll(/\b\d{16}\b/g) ?? []) {
      range.setStart(text, index);
      range.setEnd(text, index + 16);
      if (range.getClientRects().length > 1) faults.push(`a token is broken in two: ${words}`);
    }
  }
  return faults;
}

async function expectReadable(page: Page, view: string): Promise<void> {
  for (const width of WIDTHS) {
    await page.setViewportSize({ width, height: 900 });
    await expect.poll(() => page.evaluate(unreadable), `${view} at ${width} px`).toEqual([]);
    if (width <= 390) await screens(page, `readable-${view}-${width}`);
  }
}

test("every view can be read in full at every width", async ({ page, own }) => {
  test.slow();
  await own.call("POST", "/cluster/token-floor", { above: 1_808_025_542_432_321 });
  await page.goto(`${own.url(0)}/#/events`);
  await expect(page.locator("[data-stream=open]")).toBeVisible();
  const forced = await own.acquire(LOCK, OWNER);
  await own.call("POST", `/locks/${encodeURIComponent(LOCK)}/force-release`, { fencingToken: forced.fencingToken, reason: REASON, now: true });
  const secret = randomBytes(16).toString("base64url");
  const { sessionId } = (await own.call("POST", "/sessions", { secret, clientId: OWNER, ttlMs: 600_000 })) as { sessionId: string };
  const { fencingToken } = await own.acquire(LOCK, OWNER, { leaseDurationMs: undefined, sessionId, sessionSecret: secret, metadata: REASON });
  await own.acquire("gpus", OWNER, { permits: 3, permitsOf: 8, metadata: REASON });
  const calendar = { cron: "0,5,10,15,20,25,30,35,40,45,50,55 5 1 jan,jul *", tz: "America/Argentina/Buenos_Aires", retryAfterMs: 0 };
  await own.release(`${LOCK}/job`, (await own.acquire(`${LOCK}/job`, OWNER, calendar)).leaseId, { cause: REASON });
  await own.acquire(`${LOCK}/job`, OWNER, calendar);
  const native = await Native.open(own);
  await native.queue(LOCK, 2, (index) => `${OWNER}-${index}`);
  await expect(rowsOf(page, "Events").filter({ hasText: REASON })).toContainText(String(forced.fencingToken));
  expect(String(fencingToken)).toHaveLength(16);
  await expectReadable(page, "events");

  const views: [path: string, content: string][] = [
    ["cluster", ".tiles"],
    ["locks", ".locks .body .row"],
    ["hot", ".hot .body .row"],
    ["expiring", ".locks .body .row"],
    ["rates", ".plot"],
    ["sessions", ".sessions .body .row"],
    [`session/${sessionId}`, ".leases .body .row"],
    ["jobs", ".jobs .body .row"],
    [`job/${LOCK}/job`, ".runs .body .row"],
    ["lock/gpus", ".holders .body .row"],
  ];
  for (const [path, content] of views) {
    await page.goto(`${own.url(0)}/#/${path}`);
    await expect(page.locator(content).first(), path).toBeVisible();
    await expectReadable(page, path.split("/")[0] ?? "");
  }

  await page.goto(`${own.url(0)}/#/lock/${LOCK}`);
  await page.getByRole("button", { name: "Read the audit log" }).click();
  for (const table of ["History", "Audit log"]) await expect(rowsOf(page, table).filter({ hasText: REASON })).toHaveCount(1);
  await expectReadable(page, "history");
  await page.getByRole("button", { name: "Force release…" }).click();
  await expectReadable(page, "force");
  native.close();
});
