// Where access is required, the page shows nothing before a login, and offers what the rules allow.
import type { Page } from "@playwright/test";
import { Access, logIn, tokenField } from "./fixtures/access";
import { Cluster } from "./fixtures/cluster";
import { expectFitsPhone, PHONE } from "./fixtures/phone";
import { expect, rowsOf, screens, test as base } from "./fixtures/test";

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

test("a login lasts over a reload and until somebody logs out, and the page keeps no secret", async ({ page, closed }) => {
  const { cluster, access } = closed;
  const token = await access.caller("ada", ["operator"]);
  await page.goto(`${cluster.url(0)}/#/locks`);
  await expect(tokenField(page)).toBeFocused();
  await expect(page.locator(".page")).not.toContainText("orders/1");
  await screens(page, "login");

  await tokenField(page).fill("secret");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("alert")).toContainText("begins with kunci_");
  await tokenField(page).fill(token.replace(/.{4}$/, "AAAA"));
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
  await expect(tokenField(page)).toBeFocused();
  await page.reload();
  await expect(tokenField(page)).toBeVisible();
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
  await expect(page.getByRole("dialog")).toContainText("waits for worker-8");
});

const ENDS: Record<string, (ended: { access: Access; page: Page; caller: string; token: string }) => Promise<void>> = {
  "is ended by an administrator": ({ access, caller }) => access.endSessions(caller),
  "runs out with its access token": ({ access, caller, token }) => access.expire(caller, token),
  "loses its cookie after 12 hours": ({ page }) => page.context().clearCookies({ name: "__Host-kunci" }),
};

for (const [number, [how, end]] of Object.entries(ENDS).entries()) {
  test(`a login that ${how} leaves nothing on the page, and the next login returns to its view`, async ({ page, closed }) => {
    const { cluster, access } = closed;
    const caller = `eve-${number}`;
    await access.role("orders-operator", [{ rights: ["read", "force"], prefix: "orders/" }]);
    const token = await access.caller(caller, [number === 0 ? "operator" : "orders-operator"]);
    await page.goto(`${cluster.url(0)}/#/lock/orders%2F1`);
    await logIn(page, token);
    await page.getByRole("button", { name: "Force release…" }).click();
    await end({ access, page, caller, token });
    await expect(page.getByRole("status")).toContainText("Your login has ended");
    await expect(page.locator(".page")).not.toContainText(/worker-7|orders\/|eve-/);
    await logIn(page, await access.caller(caller, ["viewer"]));
    await expect(page.locator(".holder")).toContainText("worker-7");
  });
}

test("a stream of events ends with its login", async ({ page, closed }) => {
  const { cluster, access } = closed;
  await page.goto(`${cluster.url(0)}/#/events`);
  await logIn(page, await access.caller("eve", ["viewer"]));
  await expect(page.locator("[data-stream=open]")).toBeVisible();
  await access.endSessions("eve");
  await expect(tokenField(page)).toBeVisible();
  await expect(page.locator(".rows")).toHaveCount(0);
});

const menu = (page: Page) => page.getByRole("navigation", { name: "Views" }).getByRole("link");

test("who may read some prefixes begins with the locks of one, and is offered only what works", async ({ page, closed }) => {
  const { cluster, access } = closed;
  const scopes = [{ prefix: "stock/" }, { prefix: "orders/eu/" }, { prefix: "orders/" }, { resource: "prices" }];
  await access.role("shop-reader", scopes.map((scope) => ({ rights: ["read"], ...scope })));
  await page.goto(`${cluster.url(0)}/`);
  await logIn(page, await access.caller("otto", ["shop-reader"]));
  await expect(rowsOf(page, "Locks").first()).toContainText("orders/1");
  await expect(page.getByRole("searchbox")).toHaveValue("orders/");
  await expect(menu(page)).toHaveText(["Locks", "Events", "Jobs"]);
  await screens(page, "one-prefix");
  await menu(page).nth(1).click();
  await expect(page.locator("[data-stream=open]")).toBeVisible();
  await page.goto(`${cluster.url(0)}/#/jobs`);
  await expect(page.locator(".empty")).toContainText("No job whose name begins with orders/");

  const readable = page.getByRole("navigation", { name: "What you may read" }).getByRole("link");
  await expect(readable).toHaveText(["orders/…", "stock/…", "prices"]);
  await page.getByRole("searchbox").fill("");
  await expect(page.locator(".note.bad")).toContainText("it has it for");
  await expect(page.getByRole("searchbox")).toHaveValue("");
  await readable.last().click();
  await expect(rowsOf(page, "Holders")).toContainText("reader-1");
  await expect(page.getByRole("link", { name: "Live events" })).toHaveCount(0);
  await page.goto(`${cluster.url(0)}/#/hot`);
  await expect(page.locator(".empty")).toContainText("Your roles don't allow this view");
});

test("who may read one lock begins there, and who may only monitor gets no list of locks", async ({ page, closed }) => {
  const { cluster, access } = closed;
  await access.role("one-lock", [{ rights: ["read"], resource: "orders/1" }]);
  await access.role("monitoring", [{ rights: ["monitor"], prefix: "" }]);
  await page.goto(`${cluster.url(0)}/`);
  await logIn(page, await access.caller("una", ["one-lock"]));
  await expect(page.locator(".holder")).toContainText("worker-7");
  await expect(menu(page)).toHaveText(["Locks"]);
  await page.context().clearCookies();
  await page.goto(`${cluster.url(1)}/`);
  await logIn(page, await access.caller("mona", ["monitoring"]));
  await expect(menu(page)).toHaveText(["Cluster", "Rates"]);
  await expect(page.locator(".tile[href]")).toHaveText([/^grants/, /^commit latency/]);
});

test("the other locks of a lease are named only to those who may read them", async ({ page, closed }) => {
  const { cluster, access } = closed;
  await access.ask("/acquire", "POST", { clientId: "mover", resources: ["moves/a", "moves/b", "secret/c"], leaseDurationMs: 600_000 });
  await access.role("moves-reader", [{ rights: ["read"], prefix: "moves/" }]);
  await page.goto(`${cluster.url(0)}/#/lock/moves%2Fa`);
  await logIn(page, await access.caller("mia", ["moves-reader"]));
  await expect(page.locator(".holder")).toContainText("moves/b, and 1 that you may not read");
});

test("on a phone the login and the head of the page fit", async ({ page, closed }) => {
  const { cluster, access } = closed;
  await page.setViewportSize(PHONE);
  await page.goto(`${cluster.url(0)}/`);
  await expect(tokenField(page)).toBeVisible();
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
    await tokenField(page).fill(token.replace(/.{4}$/, "AAAA"));
    await page.keyboard.press("Enter");
    await expect(page.getByRole("alert")).toContainText("doesn't accept this access token");

    await tokenField(page).fill(token);
    await page.keyboard.press("Enter");
    await expect(page.locator(".banner [data-level=bad]")).toContainText("No leader");
    await expect(page.locator(".banner")).toContainText("an access token ends in 23 hours");
    await expect(page.locator("tr[data-healthy=false]")).toHaveCount(2);
    await screens(page, "login-without-quorum");

    for (const node of [1, 2]) cluster.signal(node, "SIGCONT");
    await expect(page.locator(".who")).toHaveText("ada");
    await expect(page.locator(".banner")).not.toContainText("A login needs a leader");
    await page.close();
  } finally {
    await cluster.stop();
  }
});
