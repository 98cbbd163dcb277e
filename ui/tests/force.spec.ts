// Force release ends the lease that was looked at, after its token was typed and a reason given, and no other.
import { once } from "node:events";
import { connect } from "node:net";
import type { Page } from "@playwright/test";
import { Cluster } from "./fixtures/cluster";
import { expect, rowsOf, screens, test } from "./fixtures/test";

test("after its token and a reason, the lease ends, and the lock passes on when its holder lets go", async ({ page, cluster }) => {
  const grant = await cluster.acquire("force/a", "worker-7");
  await page.goto(`${cluster.url(0)}/#/lock/force%2Fa`);
  await page.getByRole("button", { name: "Force release…" }).click();
  const dialog = page.getByRole("dialog");
  const end = dialog.getByRole("button", { name: "End this lease" });
  await expect(dialog).toContainText("worker-7");
  await expect(end).toBeDisabled();
  await dialog.getByLabel("Type the token").fill(String(grant.fencingToken + 1));
  await dialog.getByLabel("Reason").fill("host worker-7 is gone");
  await expect(end).toBeDisabled();
  await dialog.getByLabel("Type the token").fill(String(grant.fencingToken));
  await expect(end).toBeEnabled();
  await screens(page, "force-release");
  await end.click();
  await expect(dialog.getByRole("status")).toContainText(new RegExp(`force/a waits for worker-7 \\(token ${grant.fencingToken}\\).*Time left: \\d+ m`));
  await expect(cluster.acquire("force/a", "worker-8")).rejects.toThrow("409");
  await screens(page, "force-waits");
  // The holder is refused, which tells it how its lease has ended.
  await cluster.release("force/a", grant.leaseId).catch(() => {});
  await expect(dialog).toContainText(`The lease with token ${grant.fencingToken} was ended.`);
  await cluster.acquire("force/a", "worker-8");
  await dialog.getByRole("button", { name: "Close" }).click();
  await expect(rowsOf(page, "History").filter({ hasText: "forced" })).toContainText("host worker-7 is gone · waits up to");
});

async function confirm(page: Page, button: string, token: number): Promise<void> {
  await page.getByRole("button", { name: button }).click();
  await page.getByLabel("Type the token").fill(String(token));
  await page.getByLabel("Reason").fill("stuck");
}

test("the dialog names every lock of the lease, and all pass on at once if the holder is known to be dead", async ({ page, cluster }) => {
  const resources = ["three/a", "three/b", "three/c"];
  const { fencingToken } = (await cluster.call("POST", "/acquire", { clientId: "worker-7", resources, leaseDurationMs: 600_000 })) as { fencingToken: number };
  await page.goto(`${cluster.url(1)}/#/lock/three%2Fb`);
  await confirm(page, "Force release…", fencingToken);
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText(/also frees\s*three\/a, three\/c/);
  await dialog.getByLabel("known to be dead").check();
  await dialog.getByRole("button", { name: "End this lease now" }).click();
  await expect(dialog).toContainText("was ended");
  for (const resource of resources) await cluster.acquire(resource, "worker-8");
});

test("a lock that waits for its forced holder says so, and passes on when the operator learns that the holder is dead", async ({ page, cluster }) => {
  const { fencingToken } = await cluster.acquire("waits/a", "worker-7");
  await page.goto(`${cluster.url(0)}/#/lock/waits%2Fa`);
  await confirm(page, "Force release…", fencingToken);
  await page.getByRole("button", { name: "End this lease" }).click();
  await expect(page.getByRole("button", { name: "Pass on now" })).toBeDisabled();
  await page.getByRole("button", { name: "Close" }).click();
  await page.goto(`${cluster.url(0)}/#/locks?prefix=waits/`);
  await expect(rowsOf(page, "Locks")).toContainText("waits for worker-7 to let go");
  await page.getByRole("link", { name: "waits/a" }).click();
  await expect(page.locator("[data-forced]")).toContainText("waits/a waits for worker-7");
  await screens(page, "lock-forced");

  await confirm(page, "The holder is dead…", fencingToken);
  await expect(page.getByRole("button", { name: "Pass on now" })).toBeDisabled();
  await page.getByLabel("known to be dead").check();
  await page.getByRole("button", { name: "Pass on now" }).click();
  await expect(page.locator("[data-forced]")).toHaveCount(0);
  await cluster.acquire("waits/a", "worker-8");
});

test("a reason is needed, and nothing is sent without one", async ({ page, cluster }) => {
  const grant = await cluster.acquire("force/b", "worker-7");
  await page.goto(`${cluster.url(0)}/#/lock/force%2Fb`);
  await page.getByRole("button", { name: "Force release…" }).click();
  await page.getByLabel("Type the token").fill(String(grant.fencingToken));
  await page.getByLabel("Reason").fill("   ");
  await page.getByLabel("Reason").press("Enter");
  await expect(page.getByRole("button", { name: "End this lease" })).toBeDisabled();
  await page.keyboard.press("Escape");
  await expect(page.getByRole("dialog")).toHaveCount(0);
  expect((await cluster.status("force/b")).held).toBe(true);
});

test("a successor isn't hit: the dialog says that the lease is over", async ({ page, cluster }) => {
  const grant = await cluster.acquire("force/c", "worker-7");
  await page.goto(`${cluster.url(0)}/#/lock/force%2Fc`);
  await page.getByRole("button", { name: "Force release…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Type the token").fill(String(grant.fencingToken));
  await dialog.getByLabel("Reason").fill("stuck");
  await cluster.release("force/c", grant.leaseId);
  const next = await cluster.acquire("force/c", "worker-8");
  await expect(dialog.getByRole("alert")).toContainText(`token ${next.fencingToken} now holds the lock`);
  await expect(dialog.getByRole("button", { name: "End this lease" })).toBeDisabled();
  expect((await cluster.status("force/c")).fencingToken).toBe(next.fencingToken);
});

test("a page of another site can't end a lease", async ({ page, cluster, complaints }) => {
  const grant = await cluster.acquire("force/d", "worker-7");
  // Another port is another origin.
  await page.goto(`${cluster.url(1)}/livez`);
  const path = `${cluster.url(0)}/locks/force%2Fd/force-release`;
  const body = JSON.stringify({ fencingToken: grant.fencingToken, reason: "none" });
  const tried = await page.evaluate(
    async ({ path, body }) => {
      const one = async (init: RequestInit) => {
        try {
          const response = await fetch(path, { method: "POST", body, ...init });
          return response.type;
        } catch {
          return "refused";
        }
      };
      return [await one({ headers: { "content-type": "application/json" } }), await one({ mode: "no-cors" })];
    },
    { path, body },
  );
  // The first isn't allowed by its preflight; the second is sent, undeclared, and turned away by the node.
  expect(tried).toEqual(["refused", "opaque"]);
  expect((await cluster.status("force/d")).held).toBe(true);
  complaints.length = 0;
});

test("a counter is named, and has no button that would delete it", async ({ page }) => {
  const own = await Cluster.startWithRedis();
  try {
    const redis = connect(own.native(0));
    redis.write("*2\r\n$4\r\nINCR\r\n$7\r\ninvoice\r\n");
    expect(String((await once(redis, "data"))[0])).toBe(":1\r\n");
    redis.destroy();
    await page.goto(`${own.url(0)}/#/lock/invoice`);
    await expect(page.locator(".state", { hasText: "counter" })).toBeVisible();
    await expect(page.getByText("keeps data under this name")).toBeVisible();
    await expect(page.getByRole("button", { name: "Force release…" })).toHaveCount(0);
  } finally {
    await page.goto("about:blank");
    await own.stop();
  }
});
