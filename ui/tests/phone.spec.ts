// Tests the dashboard on a screen that is 375 px wide.
import { Native } from "./fixtures/native";
import { expectFitsPhone, expectUncut, PHONE } from "./fixtures/phone";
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
    ["hot", "Hot locks", row],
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
  await expect(cells).toHaveText(["phone/b", "worker-7", /^\d+$/, /^\d+ m \d+ s$/, / s$/, "0"]);
});

test("on a phone long names are shown in full, wherever they differ", async ({ page, cluster }) => {
  const stem = "long/tenants/acme-corporation/invoices/2026-11";
  const names = [`${stem}/eu/batch-0001`, `${stem}/eu/batch-0002`, `${stem}/us/batch-0001`, `long/${"W".repeat(100)}1${"W".repeat(100)}`];
  const owner = "invoice-worker-7d9f8b6c5d-production-eu-west-x2x9k";
  const expectNames = async () => {
    for (const name of names) {
      const row = page.locator(".rows .body .row", { hasText: name }).first();
      await expectUncut(row.getByText(name, { exact: true }));
      await expectUncut(row.getByText(owner, { exact: true }));
    }
  };
  await page.goto(`${cluster.url(0)}/#/events?prefix=long/`);
  await expect(page.locator("[data-stream=open]")).toBeVisible();
  const grants = [];
  for (const name of names) grants.push({ name, ...(await cluster.acquire(name, owner, { leaseDurationMs: 100_000 })) });
  await expectNames();
  await screens(page, "phone-events");
  const native = await Native.open(cluster);
  for (const name of names) await native.queue(name, 2, (index) => `${owner}-${index}`);
  for (const view of ["locks?prefix=long/", "hot"]) {
    await page.goto(`${cluster.url(0)}/#/${view}`);
    await expect(page.locator(`.rows.${view.split("?")[0]}`)).toBeVisible();
    await expectNames();
    await expectFitsPhone(page, view);
  }
  await screens(page, "phone-hot");
  await page.getByRole("link", { name: `${stem}/us/batch-0001` }).tap();
  await expectUncut(page.getByRole("table", { name: "Waiters" }).getByText(`${owner}-1`));
  await screens(page, "phone-lock");
  native.close();
  for (const { name, leaseId } of grants) await cluster.release(name, leaseId);
});

test("on a phone the holders of a shared lock are named, in the list and in the view of the lock", async ({ page, cluster }) => {
  const readers = ["report-eu-1", "report-eu-2", "report-us-1", "report-us-2"];
  for (const reader of readers.slice(0, 3)) await cluster.acquire("billing/price-list", reader, { mode: "shared" });
  for (const month of ["10", "11"]) await cluster.acquire(`billing/acme-corporation/invoices/2026-${month}`, `worker-${month}`);
  await cluster.acquire("billing/exports", "exporter-1", { permits: 2, permitsOf: 5 });
  await page.goto(`${cluster.url(0)}/#/locks?prefix=billing/`);
  const row = page.locator(".rows .body .row", { hasText: "price-list" });
  for (const reader of readers.slice(0, 3)) await expectUncut(row.getByText(reader));
  await screens(page, "phone");

  await cluster.acquire("billing/price-list", "report-us-2", { mode: "shared" });
  await expect(row.locator(".held-by")).toHaveText(/report-eu-1, report-eu-2, report-us-1\s*and 1 more$/);
  await row.getByRole("link").tap();
  for (const reader of readers) await expectUncut(page.getByRole("table", { name: "Holders" }).getByText(reader));
  await screens(page, "phone-holders");
});

test("on a phone no port is broken in two", async ({ page, cluster }) => {
  await page.goto(`${cluster.url(0)}/#/cluster`);
  const ports = page.locator("table.nodes .port");
  await expect(ports.first()).toHaveText(`:${new URL(cluster.url(0)).port}`);
  const lines = await ports.evaluateAll((all) =>
    all.map((port) => {
      const range = document.createRange();
      range.selectNodeContents(port);
      return range.getClientRects().length;
    }),
  );
  expect(new Set(lines)).toEqual(new Set([1]));
  await screens(page, "phone-cluster");
});

test("the times under the plots are drawn whole", async ({ page, cluster }) => {
  await page.goto(`${cluster.url(0)}/#/rates`);
  const plot = page.locator(".plot .uplot:visible").first();
  const roomLeft = (whole: Element) => {
    const pen = document.createElement("canvas").getContext("2d") as CanvasRenderingContext2D;
    pen.font = "11px system-ui, sans-serif";
    const lastTick = whole.querySelector(".u-over")?.getBoundingClientRect().right ?? Infinity;
    return whole.getBoundingClientRect().right - lastTick - pen.measureText("20:00:00").width / 2;
  };
  await expect(plot).toBeVisible();
  await expect.poll(() => plot.evaluate(roomLeft)).toBeGreaterThanOrEqual(0);
});
