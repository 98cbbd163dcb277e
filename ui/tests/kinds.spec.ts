// Shared locks, permits, several locks at once, transfers and closures, wherever the page shows locks.
import type { ClosuresBody } from "../src/api/types";
import { Native } from "./fixtures/native";
import { expectFitsPhone, PHONE } from "./fixtures/phone";
import { expect, rowsOf, screens, test } from "./fixtures/test";

// Other tests have the same cluster, and every view shows its closures.
test.afterEach(async ({ cluster }) => {
  const { closures } = (await cluster.call("GET", "/closures")) as ClosuresBody;
  for (const { id } of closures) await cluster.call("DELETE", `/closures/${id}`);
});

test("lists show modes and how many hold, and a lock shows each holder and what each waiter wants", async ({ page, cluster }) => {
  await cluster.acquire("modes/alone", "writer-1");
  for (const owner of ["reader-1", "reader-2", "reader-3"]) await cluster.acquire("modes/prices", owner, { mode: "shared" });
  const first = await cluster.acquire("modes/gpus", "trainer-1", { permits: 4, permitsOf: 10, metadata: "model 7" });
  await cluster.acquire("modes/gpus", "trainer-2", { permits: 3, permitsOf: 10 });
  const native = await Native.open(cluster);
  await native.queue("modes/gpus", 1, () => "trainer-3", "permits=5/10");
  await native.queue("modes/gpus", 1, () => "driver-update");
  await native.queue("modes/gpus", 1, () => "backup", "also=modes/alone,modes/prices");
  await page.goto(`${cluster.url(0)}/#/locks?prefix=modes/`);
  await expect(page.locator(".held-by")).toHaveText(["writer-1", /^7 of 10 permits\s*trainer-1, trainer-2$/, /^shared\s*reader-1, reader-2, reader-3$/]);

  await page.getByRole("link", { name: "modes/gpus" }).click();
  await expect(page.locator(".holder dd")).toHaveText(["permits", "7 of 10", String(first.fencingToken)]);
  await expect(rowsOf(page, "Holders")).toHaveText([/trainer-1.*model 7/, /trainer-2/]);
  await expect(rowsOf(page, "Holders").locator("> :nth-child(3)")).toHaveText(["4", "3"]);
  await expect(rowsOf(page, "Waiters").locator("> :nth-child(3)")).toHaveText(["5 of 10 permits", "exclusive", "3 locks at once"]);
  const second = rowsOf(page, "History").filter({ hasText: "trainer-2" });
  await expect(second).toContainText(`3 of 10 permits · for 10 m 00 s · fence epoch ${first.fencingToken}`);
  await screens(page, "holders");

  await page.setViewportSize(PHONE);
  await expect(page.getByRole("button", { name: "Force release…" }).first()).toBeInViewport({ ratio: 0.9 });
  await expectFitsPhone(page, "holders");
  native.close();
});

test("a free member of a pool shows who waits for it, and why", async ({ page, cluster }) => {
  for (const held of ["pool/a", "pool/b"]) await cluster.acquire(held, "tester");
  const native = await Native.open(cluster);
  await native.queue("pool/a", 1, () => "trainer", "any=2 also=pool/b,pool/c");

  await page.goto(`${cluster.url(0)}/#/locks?prefix=pool/`);
  await page.getByRole("link", { name: "pool/c" }).click();

  await expect(rowsOf(page, "Waiters").locator("> :nth-child(3)")).toHaveText(["any 2 of 3, 1 free for it"]);
  native.close();
});

test("force release ends the lease of one reader, and the others stay", async ({ page, cluster }) => {
  const read = (owner: string) => cluster.acquire("readers", owner, { mode: "shared" });
  await read("reader-1");
  const stuck = await read("reader-2");
  const leaving = await read("reader-3");
  await read("reader-4");
  await page.goto(`${cluster.url(0)}/#/lock/readers`);
  const [holders, dialog] = [rowsOf(page, "Holders"), page.getByRole("dialog")];
  await holders.filter({ hasText: "reader-2" }).getByRole("button").click();
  await dialog.getByLabel("Type the token").fill(String(stuck.fencingToken));
  await dialog.getByLabel("Reason").fill("stuck");
  await dialog.getByRole("button", { name: "End this lease" }).click();
  await expect(dialog).toContainText("readers waits for reader-2");
  await dialog.getByRole("button", { name: "Close" }).click();
  await expect(holders).toHaveText([/reader-1/, /reader-3/, /reader-4/]);
  await expect(page.locator("dialog:has(#force-title)")).toHaveCount(0);

  await holders.filter({ hasText: "reader-3" }).press("Enter");
  await expect(dialog).toContainText("reader-3");
  await cluster.release("readers", leaving.leaseId);
  await expect(dialog.getByRole("alert")).toContainText("has already ended: others hold the lock");
});

test("closures stand above every view with reason and end, and mark their locks, until they are opened", async ({ page, cluster }) => {
  await cluster.acquire("shop/orders", "worker-1");
  await cluster.call("PUT", "/closures/migration", { prefix: "shop/", reason: "moving to the new database", forMs: 7_170_000 });
  await cluster.call("PUT", "/closures/payouts", { resource: "payouts", reason: "the bank is down" });
  await page.goto(`${cluster.url(1)}/#/locks?prefix=shop/`);
  const closures = page.getByRole("region", { name: "Maintenance blocks" }).locator("p");
  await expect(closures).toHaveText([
    "Closed for maintenance: all locks that begin with shop/ · moving to the new database · time left: 1 h 59 m · id migration",
    "Closed for maintenance: payouts · the bank is down · until it is opened · id payouts",
  ]);
  await expect(page.locator(".held-by")).toHaveText(/^closed\s*worker-1$/);
  await screens(page, "closures");

  for (const id of ["x", "y"]) await cluster.call("PUT", `/closures/${id}`, { resource: id, reason: "<img src=x>\u202e" });
  await page.goto(`${cluster.url(0)}/#/lock/payouts`);
  await expect(page.locator(".head .state")).toHaveText("closed");
  await expect(page.locator(".note.warn")).toContainText("the bank is down");
  await expect(closures).toHaveCount(3);
  await page.getByRole("button", { name: "Show all 4 maintenance blocks" }).click();
  await expect(closures.nth(3)).toContainText("<img src=x>⟨U+202E⟩");

  await cluster.call("DELETE", "/closures/payouts");
  await expect(page.locator(".head .state")).toHaveText("free");
  await expect(closures).toHaveText([/id migration/, /id x/, /id y/]);
});

test("events and the audit log tell of a transfer, a release that keeps closed, and a closure", async ({ page, cluster }) => {
  await page.goto(`${cluster.url(0)}/#/events?prefix=relay/`);
  await expect(page.locator("[data-stream=open]")).toBeVisible();
  const { leaseId } = await cluster.acquire("relay/a", "worker-1");
  const next = (await cluster.call("POST", "/locks/relay%2Fa/transfer", { leaseId, toClientId: "worker-2" })) as { leaseId: string };
  await cluster.release("relay/a", next.leaseId, { closeMs: 7_170_000 });
  await cluster.call("PUT", "/closures/night", { prefix: "relay/", reason: "backup", forMs: 3_600_000 });
  await cluster.call("DELETE", "/closures/night");
  const ofLeases = [/released.*job done for 1 h 59 m/, /granted.*worker-2/, /transferred.*worker-1.*to worker-2/, /granted.*worker-1/];
  await expect(rowsOf(page, "Events")).toHaveText([
    /opened\s*all locks that begin with relay\/.*id night/,
    /closed\s*all locks that begin with relay\/.*backup · closed for 1 h 00 m · id night/,
    ...ofLeases,
  ]);

  await page.getByRole("link", { name: "relay/a" }).first().click();
  await expect(page.locator(".empty").first()).toContainText("Its job is done, so nobody gets it for 1 h 59 m");
  await page.getByRole("button", { name: "Read the audit log" }).click();
  await expect(rowsOf(page, "Audit log").filter({ hasText: "worker-" })).toHaveText(ofLeases);
});
