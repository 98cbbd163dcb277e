// The dashboard of a federation, and that a lone cluster shows nothing of cells.
import { randomBytes } from "node:crypto";
import type { Page } from "@playwright/test";
import type { CellsBody } from "../src/api/types";
import { Cluster, until } from "./fixtures/cluster";
import { expectFitsPhone, PHONE } from "./fixtures/phone";
import { expect, screens, test as base } from "./fixtures/test";

const ROW = ".rows .body .row";

const test = base.extend<{ cells: Cluster }>({
  cells: async ({ page }, use) => {
    const cells = await Cluster.startCells();
    await use(cells);
    // An open page would log its failed polls as errors.
    await page.close();
    await cells.stop();
  },
});

test("the dashboard shows all cells or one, and stays useful without one of them", async ({ page, cells }) => {
  test.slow();
  await cells.call("POST", "/cells/move", { namespace: "billing", to: "cell-1" });
  await cells.call("POST", "/cells/move", { namespace: "orders", slots: "0-511", to: "cell-2" });
  await until("both have moved", async () => ((await cells.call("GET", "/cells")) as CellsBody).moves.length === 0);
  for (const step of [followEvents, chooseCell, endSession, showMove, loseCell]) await test.step(step.name, () => step(page, cells));
});

test("a lone cluster isn't asked for cells, and no view names them", async ({ page, cluster }) => {
  const asked: string[] = [];
  page.on("request", (request) => asked.push(`${request.url()} ${Object.keys(request.headers())}`));
  for (const view of ["cluster", "locks"]) {
    await page.goto(`${cluster.url(0)}/#/${view}`);
    await expect(page.locator(".fresh")).toContainText("live");
    expect(await page.locator(".page").innerText()).not.toMatch(/\bcells?\b/i);
  }
  expect(asked.filter((request) => request.includes("cell"))).toEqual([]);
});

/** The first stream breaks after one event, and the next must bring what happened in between. */
async function followEvents(page: Page, cells: Cluster): Promise<void> {
  await page.goto(`${cells.url(1)}/#/events`);
  await expect(page.locator("[data-stream=open]")).toBeVisible();
  await cells.acquire("billing/run", "invoicer-3");
  await expect(page.locator(ROW, { hasText: "granted" })).toHaveText([/billing\/run.*cell-1$/]);
  const resumed = page.waitForRequest(/\/events\?/);
  await page.evaluate(() => window.stop());
  await cells.acquire("orders/42", "shipper-1");
  await cells.acquire("reports/daily", "cron-2");
  expect(new URL((await resumed).url()).searchParams.get("after")).toMatch(/^0:\d+,1:\d+,2:\d+$/);
  await expect(page.locator(ROW, { hasText: "orders/42" })).toHaveText(/cell-2$/);
  await expect(page.locator(ROW, { hasText: "granted" })).toHaveCount(3);
}

async function chooseCell(page: Page, cells: Cluster): Promise<void> {
  await page.keyboard.press("2");
  await expect(page.locator(ROW)).toHaveText([/^billing\/run.*cell-1$/, /^orders\/42.*cell-2$/, /^reports\/daily.*root$/]);
  await cells.acquire("orders/43", "shipper-2");
  await page.getByRole("combobox").selectOption("cell-2");
  await expect(page.locator(ROW)).toHaveText([/^orders\/42.*cell-2$/, /^orders\/43.*cell-2$/]);
  await expect(page.locator(".curl")).toContainText("-H 'Kunci-Cell: cell-2'");
  await page.keyboard.press("1");
  await expect(page.locator("[data-node]")).toContainText([new URL(cells.url(2)).host]);
  await expect(page.locator(".tile", { hasText: "leases" }).locator(".value")).toHaveText("2");
}

/** The session is in the root, and the page in another cell. */
async function endSession(page: Page, cells: Cluster): Promise<void> {
  await cells.call("POST", "/sessions", { secret: randomBytes(16).toString("base64url"), clientId: "importer", ttlMs: 600_000 });
  await page.goto(`${cells.url(1)}/#/sessions`);
  await page.locator(ROW, { hasText: /importer.*root$/ }).getByRole("link").click();
  await page.getByRole("button", { name: "End session…" }).click();
  await page.getByLabel("Reason").fill("its host is gone");
  // The browser would log the refusal of the next poll as an error.
  await page.route(/\/sessions\/\w+\?/, () => {});
  await page.getByRole("button", { name: "End this session" }).click();
  await expect(page.getByRole("dialog")).toContainText("The session was ended");
  expect(await cells.call("GET", "/sessions")).toMatchObject({ sessions: [] });
  await page.getByRole("button", { name: "Close" }).click();
}

/** The move waits for the lock that was taken together with a name that stays, and not for reports/daily. */
async function showMove(page: Page, cells: Cluster): Promise<void> {
  await cells.call("POST", "/acquire", { clientId: "cron-5", resources: ["reports/weekly", "stock/count"], leaseDurationMs: 600_000 });
  await cells.call("POST", "/cells/move", { namespace: "reports", to: "cell-1" });
  await page.keyboard.press("9");
  await expect(page.locator("[data-cell] .state")).toHaveText(["serving", "serving", "serving"]);
  const move = page.getByRole("region", { name: "Move of reports" });
  await expect(move).toContainText("reports from root to cell-1 draining It waits for 1 lock.");
  await expect(move.locator(ROW)).toHaveText([/^reports\/weekly.*cron-5/]);
  await expect(page.locator(".placements .body .row")).toContainText(["billingallcell-1", "orders0-511cell-2"]);
  await expect(page.locator(".banner")).toContainText("1 namespace is moving");
  await screens(page, "cells");
}

async function loseCell(page: Page, cells: Cluster): Promise<void> {
  cells.signal(0, "SIGKILL");
  await page.setViewportSize(PHONE);
  await expect(page.locator("[data-cell] .state")).toHaveText(["unreachable", "serving", "serving"], { timeout: 20_000 });
  await expect(page.locator(".banner .bad")).toContainText("cell root (unreachable)");
  await expectFitsPhone(page, "cells", 2);
  await expect(page.getByRole("link", { name: "Cells", exact: true })).toBeInViewport({ ratio: 0.9 });
  await screens(page, "phone-cells");
  await page.keyboard.press("2");
  await expect(page.locator(".serving a")).toHaveText(["cell-1", "cell-2"]);
  await page.getByRole("link", { name: "cell-2" }).click();
  await page.getByRole("link", { name: "orders/42" }).click();
  await expect(page.locator(".head .tag")).toHaveText("cell-2");
  await page.getByRole("button", { name: "Read the audit log" }).click();
  await expect(page.getByRole("table", { name: "Audit log" })).toContainText("shipper-1");
}
