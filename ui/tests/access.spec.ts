// Where access is required, the page shows nothing before a login, and offers what the rules allow.
import type { Page } from "@playwright/test";
import { Access } from "./fixtures/access";
import { Cluster } from "./fixtures/cluster";
import { expectFitsPhone, PHONE } from "./fixtures/phone";
import { expect, screens, test as base } from "./fixtures/test";

interface Closed {
  cluster: Cluster;
  access: Access;
}

/** A cluster that knows its callers, with `orders/1` held and `prices` shared; its nodes are those of all tests here. */
const test = base.extend<{ refused: void }, { closed: Closed }>({
  closed: [
    async ({}, use) => {
      const cluster = await Cluster.start();
      await cluster.acquire("orders/1", "worker-7");
      await cluster.acquire("prices", "reader-1", { mode: "shared" });
      await use({ cluster, access: await Access.require(cluster) });
      await cluster.stop();
    },
    { scope: "worker" },
  ],
  refused: [
    async ({ complaints }, use) => {
      await use();
      // The browser reports each refused call; anything else is still a complaint.
      const others = complaints.filter((complaint) => !/status of 40[13]/.test(complaint));
      complaints.splice(0, complaints.length, ...others);
    },
    { auto: true },
  ],
});

const field = (page: Page) => page.getByLabel("Access token");

async function logIn(page: Page, token: string): Promise<void> {
  await field(page).fill(token);
  await page.keyboard.press("Enter");
  await expect(page.getByRole("button", { name: "Log out" })).toBeVisible();
}

test("a login lasts over a reload and until somebody logs out, and the page keeps no secret", async ({ page, closed }) => {
  const { cluster, access } = closed;
  const token = await access.caller("ada", ["operator"]);
  await page.goto(`${cluster.url(0)}/#/locks`);
  await expect(field(page)).toBeFocused();
  await expect(page.locator(".page")).not.toContainText("orders/1");
  await screens(page, "login");

  await field(page).fill("secret");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("alert")).toContainText("begins with kunci_");
  await field(page).fill(token.replace(/.{4}$/, "AAAA"));
  await page.keyboard.press("Enter");
  await expect(page.getByRole("alert")).toContainText("doesn't accept this access token");

  await logIn(page, token);
  await expect(page.locator(".who")).toHaveText("ada");
  await expect(page.locator(".rows .body .row").first()).toContainText("orders/1");
  await expect(page).toHaveURL(/#\/locks$/);
  await expect(page.locator(".curls")).toContainText("--oauth2-bearer");
  await page.reload();
  await expect(page.locator(".who")).toHaveText("ada");
  const kept = await page.evaluate(() => JSON.stringify([document.cookie, { ...localStorage }, { ...sessionStorage }, location.href]));
  expect(kept).not.toContain("kunci_");

  await page.getByRole("button", { name: "Log out" }).click();
  await expect(field(page)).toBeFocused();
  await page.reload();
  await expect(field(page)).toBeVisible();
});

test("who may only read sees no way to end a lease, and an operator can end it through any node", async ({ page, closed }) => {
  const { cluster, access } = closed;
  const grant = await access.lock("orders/2", "worker-8");
  const force = page.getByRole("button", { name: "Force release…" });
  await page.goto(`${cluster.url(1)}/#/lock/orders%2F2`);
  await logIn(page, await access.caller("vera", ["viewer"]));
  await expect(page.locator(".holder")).toContainText("worker-8");
  await expect(force).toHaveCount(0);
  await expect(page.getByRole("region", { name: "Audit log" })).toHaveCount(0);
  await page.goto(`${cluster.url(1)}/#/lock/prices`);
  await expect(page.getByRole("table", { name: "Holders" })).toContainText("reader-1");
  await expect(force).toHaveCount(0);
  await page.goBack();
  await page.getByRole("button", { name: "Log out" }).click();

  await logIn(page, await access.caller("olga", ["operator"]));
  await force.click();
  await page.getByLabel("Type the token").fill(String(grant.fencingToken));
  await page.getByLabel("Reason").fill("stuck");
  await page.getByRole("button", { name: "End this lease" }).click();
  await expect(page.getByRole("dialog")).toContainText("was ended");
});

test("a session that is ended elsewhere shows nothing more after two seconds", async ({ page, closed }) => {
  const { cluster, access } = closed;
  await page.goto(`${cluster.url(0)}/#/events`);
  await logIn(page, await access.caller("eve", ["viewer"]));
  await expect(page.locator("[data-stream=open]")).toBeVisible();
  await access.endSessions("eve");
  await expect(field(page)).toBeVisible();
  await expect(page.locator(".rows")).toHaveCount(0);
});

test("who may see some locks is told which, and loses no other view to that", async ({ page, closed }) => {
  const { cluster, access } = closed;
  await access.role("orders-reader", [{ rights: ["read"], prefix: "orders/" }]);
  await page.goto(`${cluster.url(0)}/#/events`);
  await logIn(page, await access.caller("otto", ["orders-reader"]));
  await expect(page.locator(".banner")).toContainText("the `monitor` right");
  await expect(page.locator(".note")).toContainText("it has it for");
  await page.goto(`${cluster.url(0)}/#/locks`);
  await expect(page.locator(".note")).toContainText("it has it for");
  await page.getByRole("searchbox").fill("orders/");
  await expect(page.locator(".rows .body .row").first()).toContainText("orders/1");
});

test("on a phone the login and the head of the page fit", async ({ page, closed }) => {
  const { cluster, access } = closed;
  await page.setViewportSize(PHONE);
  await page.goto(`${cluster.url(0)}/`);
  await expect(field(page)).toBeVisible();
  await expectFitsPhone(page, "login");
  await logIn(page, await access.caller("a-caller-with-a-rather-long-name/of-a-job", ["viewer"]));
  await expect(page.locator("table.nodes")).toBeVisible();
  await expectFitsPhone(page, "cluster");
  await screens(page, "phone-session");
});

test("without a quorum a login shows the state and the token's end, and becomes a session when the quorum is back", async ({ page }) => {
  const cluster = await Cluster.start();
  try {
    const token = await (await Access.require(cluster)).caller("ada", ["viewer"], 86_400_000);
    const asked = () => fetch(`${cluster.url(0)}/cluster`, { headers: { authorization: `Bearer ${token}` } });
    await expect.poll(async () => (await asked()).status).toBe(200);
    for (const node of [1, 2]) cluster.signal(node, "SIGSTOP");
    await page.goto(`${cluster.url(0)}/`);
    await expect(page.locator(".state:not(.good)")).toHaveText("state unknown");
    await field(page).fill(token.replace(/.{4}$/, "AAAA"));
    await page.keyboard.press("Enter");
    await expect(page.getByRole("alert")).toContainText("doesn't accept this access token");

    await field(page).fill(token);
    await page.keyboard.press("Enter");
    await expect(page.locator(".banner [data-level=bad]")).toContainText("No leader");
    await expect(page.locator(".banner")).toContainText("an access token ends in 23 hours");
    await expect(page.locator("tr[data-healthy=false]")).toHaveCount(2);
    await screens(page, "login-without-quorum");

    for (const node of [1, 2]) cluster.signal(node, "SIGCONT");
    await expect(page.getByRole("button", { name: "Log out" })).toBeVisible();
    await expect(page.locator(".banner")).not.toContainText("A login needs a leader");
    await page.close();
  } finally {
    await cluster.stop();
  }
});
