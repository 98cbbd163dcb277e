// Sessions are listed, lead to their locks and back, and can be ended with a reason.
import { randomBytes } from "node:crypto";
import type { Cluster } from "./fixtures/cluster";
import { expectFitsPhone, PHONE } from "./fixtures/phone";
import { expect, screens, test } from "./fixtures/test";

const ROW = ".rows .body .row";

/** Begins a session with locks on these resources, and returns its id. */
async function begin(cluster: Cluster, clientId: string, resources: string[]): Promise<string> {
  const secret = randomBytes(16).toString("base64url");
  const { sessionId } = (await cluster.call("POST", "/sessions", { secret, clientId, ttlMs: 600_000 })) as { sessionId: string };
  for (const resource of resources) await cluster.acquire(resource, clientId, { leaseDurationMs: undefined, sessionId, sessionSecret: secret });
  return sessionId;
}

test("the list says that it is loading, that it failed, and that it is empty", async ({ page, cluster }) => {
  let answer = () => {};
  const held = new Promise<void>((resolve) => (answer = resolve));
  await page.route(/\/sessions\?/, async (route) => {
    await held;
    await route.fulfill({ status: 503, json: { code: "no_quorum", title: "no quorum" } });
  });
  await page.goto(`${cluster.url(0)}/#/sessions`);
  await expect(page.locator(".empty")).toHaveText("Loading…");
  answer();
  await expect(page.locator(".view .note.bad")).toContainText("no_quorum");
  await expect(page.locator(".empty")).toHaveText("Could not be loaded.");
  await page.unrouteAll();
  await expect(page.locator(".empty")).toContainText("No client has a session.");
});

test("a session leads to its locks, a lock to its session, and the session ends with a reason", async ({ page, cluster, complaints }) => {
  const id = await begin(cluster, "importer-7", ["session/a", "session/b"]);
  await begin(cluster, "importer-8", ["session/c"]);
  await page.goto(`${cluster.url(0)}/#/sessions`);
  await expect(page.locator(ROW, { hasText: "importer-7" }).getByRole("cell").nth(3)).toHaveText("2");
  await screens(page, "sessions");
  await page.getByRole("link", { name: id }).click();
  await expect(page.locator(ROW).getByRole("link")).toHaveText(["session/a", "session/b"]);
  await screens(page, "session");
  await page.getByRole("link", { name: "session/b" }).click();
  const holding = page.getByRole("table", { name: "Sessions" }).getByRole("link");
  await expect(holding).toHaveText([id]);
  await screens(page, "lock-in-session");
  await holding.click();

  await page.getByRole("button", { name: "End session…" }).click();
  const dialog = page.getByRole("dialog");
  const end = dialog.getByRole("button", { name: "End this session" });
  await expect(end).toBeDisabled();
  await dialog.getByLabel("Reason").fill("host importer-7 is gone");
  await expect(dialog).toContainText(/frees\s*session\/a, session\/b/);
  await end.click();
  await expect(dialog.getByRole("status")).toContainText(/session\/a waits for importer-7.*session\/b waits for importer-7/);
  await expect(cluster.acquire("session/a", "importer-9")).rejects.toThrow("409");
  await dialog.getByLabel("known to be dead").check();
  await dialog.getByRole("button", { name: "Pass on now" }).click();
  await expect(dialog).toContainText("The session was ended");
  await dialog.getByRole("button", { name: "Close" }).click();
  await expect(page.locator(".empty")).toContainText("This session has ended");
  expect((await cluster.status("session/b")).lockDelayMs).toBeUndefined();
  expect([(await cluster.status("session/a")).held, (await cluster.status("session/c")).held]).toEqual([false, true]);

  await page.goto(`${cluster.url(0)}/#/lock/session%2Fa`);
  await page.getByRole("button", { name: "Read the audit log" }).click();
  await expect(page.getByRole("table", { name: "Audit log" })).toContainText(new RegExp(`host importer-7 is gone.* · session ${id}`));
  // The browser logs the answer for a session that is gone.
  complaints.splice(0, Infinity, ...complaints.filter((complaint) => !complaint.includes("status of 409")));
});

test("a long list of locks has further pages, and the views of sessions fit a phone", async ({ page, cluster }) => {
  const id = await begin(cluster, "a-worker-with-a-rather-long-name", ["paged/a", "paged/b", "paged/c"]);
  await page.route(/\/sessions\/\w+\?/, (route) => route.continue({ url: route.request().url().replace("limit=1000", "limit=2") }));
  await page.setViewportSize(PHONE);
  await page.goto(`${cluster.url(0)}/#/sessions`);
  await expect(page.getByRole("link", { name: id })).toBeVisible();
  await expectFitsPhone(page, "sessions");
  await screens(page, "phone-sessions");
  await page.getByRole("link", { name: id }).click();
  const locks = page.locator(ROW).getByRole("link");
  await expect(locks).toHaveText(["paged/a", "paged/b"]);
  await expectFitsPhone(page, "session");
  await page.getByRole("link", { name: "Next page" }).click();
  await expect(locks).toHaveText(["paged/c"]);
  await page.getByRole("link", { name: "First page" }).click();
  await expect(locks).toHaveCount(2);
});
