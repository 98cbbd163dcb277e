// Everything is reached without a pointer.
import { expect, rowsOf, test } from "./fixtures/test";

test("views, search, rows and a lock are reached by keys alone", async ({ page, cluster }) => {
  for (const name of ["a", "b", "c"]) await cluster.acquire(`keys/${name}`, "worker-1");
  // With a lock that doesn't match, three rows mean that the search has taken effect.
  await cluster.acquire("not-keys", "worker-1");
  await page.goto(`${cluster.url(0)}/`);
  await expect(page.locator("table.nodes")).toBeVisible();
  for (const [key, title] of [["3", "Hot locks"], ["4", "Expiring soon"], ["5", "Events"], ["6", "Rates and latencies"], ["7", "Sessions"], ["8", "Jobs"], ["1", "Cluster"]]) {
    await page.keyboard.press(key ?? "");
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(title ?? "");
  }
  await page.keyboard.press("/");
  await expect(page.getByRole("searchbox")).toBeFocused();
  await page.keyboard.type("keys/");
  const rows = page.locator(".rows .body .row");
  await expect(rows).toHaveCount(3);
  await page.keyboard.press("Escape");
  await expect(rows.first()).toBeFocused();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("j");
  await expect(rows.nth(2)).toBeFocused();
  await page.keyboard.press("k");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("keys/b");
  await page.goBack();
  await expect(rows).toHaveCount(3);
});

test("keys that come faster than the page is drawn mean what they would mean slowly", async ({ page, cluster }) => {
  for (const name of ["a", "b", "c"]) await cluster.acquire(`fast/${name}`, "worker-1");
  await cluster.acquire("not-fast", "worker-1");
  await page.goto(`${cluster.url(0)}/#/locks`);
  await page.keyboard.press("/");
  await expect(page.getByRole("searchbox")).toBeFocused();
  await page.keyboard.type("fast/");
  const rows = page.locator(".rows .body .row");
  await expect(rows).toHaveCount(3);
  await page.keyboard.press("Escape");
  await expect(rows.first()).toBeFocused();
  await page.evaluate(() => {
    for (const key of ["j", "j", "k", "Enter"]) {
      document.activeElement?.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true, cancelable: true }));
    }
  });
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("fast/b");
});

test("what is typed before the search field is drawn stays in it", async ({ page, cluster }) => {
  await page.goto(`${cluster.url(0)}/`);
  await expect(page.locator("table.nodes")).toBeVisible();
  await page.evaluate(async () => {
    document.body.dispatchEvent(new KeyboardEvent("keydown", { key: "/", bubbles: true, cancelable: true }));
    // The next key may come before any timer or frame.
    await Promise.resolve();
    document.execCommand("insertText", false, "early/");
  });
  await expect(page).toHaveURL(/#\/locks\?prefix=early%2F$/);
  await expect(page.getByRole("searchbox")).toHaveValue("early/");
});

for (const view of ["locks", "events", "jobs"]) {
  test(`in the view of ${view}, a filter that is typed slowly keeps the focus, and Escape keeps the filter`, async ({ page, cluster }) => {
    await page.goto(`${cluster.url(0)}/#/${view}`);
    if (view === "events") await expect(page.locator("[data-stream=open]")).toBeVisible();
    const field = page.getByRole("searchbox");
    await field.focus();
    // The digits are shortcuts outside the field.
    const prefix = `12-${view[0]}`;
    await cluster.acquire(`${prefix}/a`, "worker-1", { everyMs: 86_400_000 });
    await cluster.acquire(`13-${view}`, "worker-1", { everyMs: 86_400_000 });
    for (const [index, key] of [...prefix].entries()) {
      await page.keyboard.press(key);
      await expect(page).toHaveURL(new RegExp(`#/${view}\\?prefix=${prefix.slice(0, index + 1)}$`));
      await expect(field).toBeFocused();
    }
    const rows = page.locator(".rows .body .row");
    await expect(rows).toHaveText([new RegExp(`${prefix}/a`)]);
    await page.keyboard.press("Escape");
    await expect(rows).toBeFocused();
    await expect(field).toHaveValue(prefix);

    await page.keyboard.press("Enter");
    await expect(page.getByRole("heading", { level: 1 })).toContainText(`${prefix}/a`);
    await page.goBack();
    await expect(rows).toBeFocused();
    await expect(field).toHaveValue(prefix);
  });
}

test("a wider filter shows the events that the narrower one has left out", async ({ page, cluster }) => {
  await page.goto(`${cluster.url(0)}/#/events?prefix=wider/a`);
  await expect(page.locator("[data-stream=open]")).toBeVisible();
  for (const name of ["wider/b", "wider/a"]) await cluster.acquire(name, "worker-1");
  await expect(rowsOf(page, "Events")).toHaveCount(1);
  await page.getByRole("searchbox").fill("wider/");
  await expect(rowsOf(page, "Events")).toHaveText([/wider\/a/, /wider\/b/]);
});

test("the help names the keys, and Escape closes it", async ({ page, cluster }) => {
  await page.goto(`${cluster.url(0)}/`);
  await expect(page.locator("table.nodes")).toBeVisible();
  await page.keyboard.press("?");
  await expect(page.getByRole("dialog")).toContainText("search locks");
  await page.keyboard.press("Escape");
  await expect(page.getByRole("dialog")).toHaveCount(0);
});

test("colours can be chosen, and the choice is kept", async ({ page, cluster }) => {
  await page.emulateMedia({ colorScheme: "light" });
  await page.goto(`${cluster.url(0)}/`);
  const ground = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  expect(await ground()).toBe("rgb(255, 255, 255)");
  await page.getByRole("button", { name: "Theme: system" }).click();
  await page.getByRole("button", { name: "Theme: light" }).click();
  expect(await ground()).toBe("rgb(20, 24, 29)");
  await page.reload();
  expect(await ground()).toBe("rgb(20, 24, 29)");
});
