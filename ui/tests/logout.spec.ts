// A logout holds, whether or not the cluster can record it at that moment.
import type { Page } from "@playwright/test";
import { Access, logIn, logOutButton, tokenField } from "./fixtures/access";
import { Cluster } from "./fixtures/cluster";
import { expect, forgetFailedCalls, test as base } from "./fixtures/test";

/** A cluster of its own, at whose first node `ada` has logged in. */
const test = base.extend<{ own: { cluster: Cluster; access: Access } }>({
  own: async ({ page, complaints }, use) => {
    const cluster = await Cluster.start();
    try {
      const access = await Access.require(cluster);
      const token = await access.caller("ada", ["admin"]);
      await page.goto(`${cluster.url(0)}/#/locks`);
      await logIn(page, token);
      await use({ cluster, access });
      await page.close();
      forgetFailedCalls(complaints);
    } finally {
      await cluster.stop();
    }
  },
});

const cookieNames = async (page: Page) => (await page.context().cookies()).map((cookie) => cookie.name);

test("without a quorum the node removes the cookie, and ends the session by itself when the quorum is back", async ({ page, own }) => {
  const { cluster, access } = own;
  for (const node of [1, 2]) cluster.signal(node, "SIGSTOP");
  // After a reload, no leader can tell the page who is logged in.
  await page.reload();
  await expect(page.locator("[data-state='no leader']")).toBeVisible();
  await logOutButton(page).click();
  await expect(tokenField(page)).toBeVisible();
  await expect.poll(() => cookieNames(page)).toEqual([]);
  await page.goto("about:blank");

  for (const node of [1, 2]) cluster.signal(node, "SIGCONT");
  await access.expectNoSession("ada");
  await page.goto(`${cluster.url(0)}/#/locks`);
  await expect(tokenField(page)).toBeVisible();
});

test("a logout that reaches no node holds in the browser, and the next visit completes it", async ({ page, own }) => {
  const { cluster, access } = own;
  await page.route("**/logout", (route) => route.abort());
  await logOutButton(page).click();
  await expect(page.getByRole("status")).toContainText("You are logged out in this browser");
  await expect(tokenField(page)).toBeVisible();
  expect((await page.goto(`${cluster.url(1)}/whoami`))?.status()).toBe(401);
  expect(await access.sessions("ada")).toHaveLength(1);

  await page.unroute("**/logout");
  await page.goto(`${cluster.url(0)}/#/locks`);
  await access.expectNoSession("ada");
  await expect.poll(() => cookieNames(page)).toEqual([]);
  await logIn(page, await access.caller("bea", ["viewer"]));
});
