// Ten thousand locks: the page has the rows that are visible, so scrolling costs no more than in a short list.
import type { Locator } from "@playwright/test";
import { expect, test } from "./fixtures/test";
import { Native } from "./fixtures/native";

const LOCKS = 10_000;
/** Rows that may exist at a time, in a window of 800 pixels. */
const ROWS_MAX = 100;

/** Scrolls the list for some frames, by about a window of rows in each. Returns the most rows that existed in a frame. */
function scroll(box: Locator): Promise<number> {
  return box.evaluate(async (element, count) => {
    let most = 0;
    const step = (element.scrollHeight / count) * 42;
    for (let frame = 0; frame < 100; frame += 1) {
      element.scrollTop = element.scrollHeight - ((frame * step) % element.scrollHeight);
      await new Promise((drawn) => requestAnimationFrame(drawn));
      most = Math.max(most, element.querySelectorAll(".row").length);
    }
    return most;
  }, LOCKS);
}

test("few rows exist while ten thousand locks are scrolled", async ({ page, cluster }) => {
  const native = await Native.open(cluster);
  const names = Array.from({ length: LOCKS }, (_, index) => `many/${String(index).padStart(5, "0")}`);
  await native.hold(names, (index) => `worker-${index % 100}`);
  await page.goto(`${cluster.url(0)}/#/locks?prefix=many/`);
  const rows = page.locator(".rows .body .row");
  await expect(rows.first()).toContainText("many/00000");
  expect(await rows.count()).toBeLessThan(ROWS_MAX);

  await expect(page.locator("[data-count]")).toHaveAttribute("data-count", String(LOCKS));
  const box = page.locator(".rows");
  await rows.first().focus();
  await page.keyboard.press("End");
  await expect(rows.filter({ hasText: "many/09999" })).toBeFocused();
  await expect(page.locator("[data-count]")).toHaveText("10\u2009000 locks");

  await expect(rows.filter({ hasText: "many/09999" })).toBeInViewport({ ratio: 0.9 });
  await page.keyboard.press("Enter");
  await expect(page.locator("h1")).toHaveText("many/09999");
  await page.goBack();
  await expect(rows.filter({ hasText: "many/09999" })).toBeFocused();

  expect(await scroll(box)).toBeLessThan(ROWS_MAX);

  await page.goto(`${cluster.url(0)}/#/locks?prefix=many/00`);
  await expect(page.locator("[data-count]")).toHaveAttribute("data-count", String(LOCKS / 10));
  native.close();

  // The view of the cluster reads one page of the list, and says that there are more.
  await page.goto(`${cluster.url(0)}/#/cluster`);
  await expect(page.locator(".tile[href='#/locks'] .value")).toHaveText("more than 1\u2009000");
});

for (const width of [1280, 390]) {
  test(`at ${width} px, going back from a lock returns to its row, also after the list has changed`, async ({ page, cluster }) => {
    const native = await Native.open(cluster);
    const names = Array.from({ length: 300 }, (_, index) => `back-${width}/${String(index).padStart(3, "0")}`);
    await native.hold(names, (index) => `worker-${"long-".repeat(index % 20)}`);
    await page.setViewportSize({ width, height: 800 });
    await page.goto(`${cluster.url(0)}/#/locks?prefix=back-${width}/`);
    await expect(page.locator("[data-count]")).toHaveText("300 locks");
    await page.locator(".rows .body .row").first().focus();
    for (let key = 0; key < 60; key += 1) await page.keyboard.press("j");
    const link = page.getByRole("link", { name: `back-${width}/058` });
    await expect(link).toBeInViewport({ ratio: 0.9 });
    await link.click();
    await expect(page.locator("h1")).toHaveText(`back-${width}/058`);
    await native.hold(Array.from({ length: 40 }, (_, index) => `back-${width}/00-${index}`), () => "newcomer");
    await page.goBack();
    await expect(link).toBeInViewport({ ratio: 0.9 });
    await expect(page.locator(".rows .body .row", { has: link })).toBeFocused();
    native.close();
  });
}

test("a lock that appears in the middle of the list is shown there", async ({ page, cluster }) => {
  await cluster.acquire("middle/a", "worker-1");
  await cluster.acquire("middle/c", "worker-1");
  await page.goto(`${cluster.url(0)}/#/locks?prefix=middle/`);
  const rows = page.locator(".rows .body .row");
  await expect(rows).toHaveCount(2);
  const grant = await cluster.acquire("middle/b", "worker-2");
  await expect(rows).toHaveText([/middle\/a/, /middle\/b/, /middle\/c/]);
  await cluster.release("middle/b", grant.leaseId);
  await expect(rows).toHaveCount(2);
});
