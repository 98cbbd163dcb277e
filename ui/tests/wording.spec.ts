// Tests that all views mean the same by "lock", and that they use no internal terms.
import { Cluster } from "./fixtures/cluster";
import { Native } from "./fixtures/native";
import { PHONE } from "./fixtures/phone";
import { expect, screens, test as base } from "./fixtures/test";

/** These tests count all locks, so they share no cluster with other files. */
const test = base.extend<object, { own: Cluster }>({
  own: [
    async ({}, use) => {
      const cluster = await Cluster.start();
      for (const reader of ["reader-1", "reader-2", "reader-3"]) await cluster.acquire("prices", reader, { mode: "shared" });
      await cluster.acquire("orders", "worker-1");
      await use(cluster);
      await cluster.stop();
    },
    { scope: "worker" },
  ],
});

test.use({ viewport: PHONE, hasTouch: true });

test("a shared lock counts as one lock in every view, and its holders count as leases", async ({ page, own }) => {
  await page.goto(`${own.url(0)}/#/cluster`);
  await expect(page.locator(".tile", { hasText: "locks" }).locator(".value")).toHaveText("2");
  await expect(page.locator(".tile", { hasText: "leases" }).locator(".value")).toHaveText("4");
  await screens(page, "phone-cluster");
  await page.goto(`${own.url(0)}/#/locks`);
  await expect(page.locator("[data-count]")).toHaveText("2 locks");
  await page.goto(`${own.url(0)}/#/expiring`);
  await expect(page.getByRole("table", { name: "Expiring soon" }).locator(".body .row")).toHaveCount(2);
  await page.goto(`${own.url(0)}/#/rates`);
  await expect(page.getByRole("region", { name: "Leases and waiters" }).locator(".line0")).toHaveText("leases 4");
});

test("no view uses an internal term", async ({ page, own }) => {
  const internal = /position \d|its call|passed over|wall time|closures?\b|refusal|agreement|patience|\bdoors?\b|\btold\b/i;
  const native = await Native.open(own);
  await native.queue("orders", 1, () => "worker-2");
  for (const id of ["a", "b", "c", "d"]) await own.call("PUT", `/closures/${id}`, { resource: id, reason: "backup" });
  const views: [path: string, content: string][] = [
    ["cluster", ".tiles"],
    ["locks", ".locks .body .row"],
    ["hot", ".hot .body .row"],
    ["expiring", ".locks .body .row"],
    ["events", "[data-stream=open]"],
    ["rates", ".plot"],
    ["lock/orders", ".waiters .body .row"],
  ];
  for (const [path, content] of views) {
    await page.goto(`${own.url(0)}/#/${path}`);
    await expect(page.locator(content).first(), path).toBeVisible();
    await expect(page.getByRole("button", { name: "Show all 4" })).toBeVisible();
    // The curl commands have the API's own names, and a phone hides them.
    expect(await page.locator(".page").innerText(), path).not.toMatch(internal);
  }
  await expect(page.locator(".fresh")).toHaveText(/^revision [\d\u2009]+ · live$/);
  const waiters = page.getByRole("table", { name: "Waiters" });
  await expect(waiters.getByRole("columnheader").last()).toHaveText("client");
  await expect(waiters.getByRole("cell").last()).toHaveText("connected");
  native.close();
});
