// Whoever is on call has a phone: every view fits, says how things stand, and can be used with a thumb.
import { Native } from "./fixtures/native";
import { expectFitsPhone, PHONE } from "./fixtures/phone";
import { expect, screens, test } from "./fixtures/test";

test.use({ viewport: PHONE, hasTouch: true });

test("on a phone no view is wider than the screen, and what is tapped is 44 px high", async ({ page, cluster }) => {
  const resource = "phone/a-resource-with-a-rather-long-name";
  await cluster.acquire(resource, "worker-with-a-long-name", { metadata: "x".repeat(200) });
  const native = await Native.open(cluster);
  await native.queue(resource, 1, () => "waiter-with-a-long-name");
  const row = ".rows .body .row";
  // A view is measured once it has its content: until then the page shows the view before, or an empty one.
  const views: [path: string, title: string, content: string][] = [
    ["cluster", "Cluster", "table.nodes"],
    ["locks", "Locks", row],
    ["hot", "Hot resources", row],
    ["expiring", "Expiring soon", row],
    ["events", "Events", row],
    ["rates", "Rates and latencies", ".plot"],
    [`lock/${encodeURIComponent(resource)}`, resource, row],
  ];
  for (const [path, title, content] of views) {
    await page.goto(`${cluster.url(0)}/#/${path}`);
    await expect(page.locator("h1")).toHaveText(title);
    if (path === "events") {
      // This view shows only what happens while it is open.
      await expect(page.locator("[data-stream=open]")).toBeVisible();
      await cluster.acquire(`${resource}/too`, "worker-with-a-long-name");
    }
    await expect(page.locator(content).first(), path).toBeVisible();
    await expect(page.locator(".banner p").first()).toContainText("Locks are served");
    await expectFitsPhone(page, path);
  }
  native.close();
});

test("on a phone the list of locks shows who has each, for how long, and how many wait", async ({ page, cluster }) => {
  await cluster.acquire("phone/b", "worker-7");
  await page.goto(`${cluster.url(0)}/#/locks?prefix=phone/b`);
  const cells = page.locator(".rows .body .row").first().locator("span[role=cell]:visible");
  await expect(cells).toHaveCount(4);
  await expect(cells.nth(1)).toHaveText("worker-7");
  await expect(cells.nth(2)).toHaveText(/\d+ m \d+ s/);
  await expect(cells.nth(3)).toHaveText("0");
  await screens(page, "phone");
});
