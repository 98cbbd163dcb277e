// The dashboard as it is deployed: over HTTPS, with a client certificate, and below a path of a reverse proxy.
import { Access, logIn, logOutButton, tokenField } from "./fixtures/access";
import { Cluster } from "./fixtures/cluster";
import { expect, forgetFailedCalls, rowsOf, test as base } from "./fixtures/test";
import { HOST, Secured } from "./fixtures/tls";

const test = base.extend<{ secured: Secured }>({
  secured: async ({ page, complaints }, use) => {
    const secured = await Secured.create();
    await use(secured);
    await page.close();
    await secured.stop();
    forgetFailedCalls(complaints);
  },
});

// The browser doesn't know the authority that a test makes.
test.use({ ignoreHTTPSErrors: true });

test("over HTTPS a login works by the node's name, with live events, until the logout", async ({ page, secured }) => {
  const origin = `https://${HOST}:${await secured.startNode()}`;
  await page.goto(`${origin}/#/events?prefix=tls/`);
  await logIn(page, secured.adminToken());
  await expect(page.locator("[data-stream=open]")).toBeVisible();
  await expect(page.locator(".curls")).toContainText(`${origin}/events`);
  await secured.kunci("exec tls/a -- /bin/true");
  await expect(rowsOf(page, "Events")).toHaveText([/released/, /granted/]);
  expect(await page.context().cookies()).toContainEqual(expect.objectContaining({ name: "__Host-kunci", secure: true, httpOnly: true }));
  await logOutButton(page).click();
  await expect(tokenField(page)).toBeVisible();
  expect(await page.context().cookies()).toEqual([]);
});

test("a client certificate needs no login, and gives the rights of its caller until its identity is removed", async ({ browser, secured }) => {
  const origin = `https://localhost:${await secured.startNode()}`;
  await secured.kunci("cert client ana");
  await secured.kunci("access caller put ana --role operator --identity uri:urn:kunci:caller:ana");
  const { fencingToken } = JSON.parse(await secured.kunci("acquire stuck --ttl 10m --json")) as { fencingToken: number };
  const certificate = { origin, certPath: secured.file("client-ana.pem"), keyPath: secured.file("client-ana.key") };
  const context = await browser.newContext({ ignoreHTTPSErrors: true, clientCertificates: [certificate] });
  const page = await context.newPage();
  await page.goto(`${origin}/#/lock/stuck`);
  await expect(page.locator(".who")).toHaveText("ana");
  await expect(logOutButton(page)).toHaveCount(0);
  await page.getByRole("button", { name: "Force release…" }).click();
  await page.getByLabel("Type the token").fill(String(fencingToken));
  await page.getByLabel("Reason").fill("its host is gone");
  await page.getByLabel("known to be dead").check();
  await page.getByRole("button", { name: "End this lease now" }).click();
  await page.getByRole("button", { name: "Close" }).click();
  await page.getByRole("button", { name: "Read the audit log" }).click();
  await expect(rowsOf(page, "Audit log").first()).toContainText(/forced.*ana at/);

  await secured.kunci("access caller remove ana");
  await expect(tokenField(page)).toBeVisible();
  await context.close();
});

test("below a path of HAProxy everything works, and so does a logout while the proxy has no node", async ({ page, secured }) => {
  const cluster = await Cluster.start();
  try {
    await cluster.acquire("..", "worker-1");
    const access = await Access.require(cluster);
    const root = `https://localhost:${await secured.startProxy(cluster)}/kunci`;
    const outside: string[] = [];
    page.on("request", (request) => request.url().startsWith(root) || outside.push(request.url()));
    await page.goto(`${root}#/events?prefix=orders/`);
    await logIn(page, await access.caller("ada", ["operator"]));
    await expect(page.locator("[data-stream=open]")).toBeVisible();
    await access.lock("orders/42", "worker-7");
    await page.getByRole("link", { name: "orders/42" }).click();
    await expect(page.locator(".holder")).toContainText("worker-7");
    await expect(page.locator(".curls")).toContainText(`${root}/locks/orders%2F42/queue`);
    await page.getByRole("button", { name: "Read the audit log" }).click();
    await expect(rowsOf(page, "Audit log")).toContainText("granted");
    await page.goto(`${root}/#/lock/..`);
    await expect(page.locator(".holder")).toContainText("worker-1");
    expect(outside).toEqual([]);

    for (const node of [0, 1, 2]) cluster.signal(node, "SIGSTOP");
    await logOutButton(page).click();
    await expect(page.getByRole("status")).toContainText("You are logged out in this browser");
    for (const node of [0, 1, 2]) cluster.signal(node, "SIGCONT");
    await access.expectNoSession("ada");
    await expect(page.getByRole("status")).toHaveCount(0);
    await expect(tokenField(page)).toBeVisible();
  } finally {
    await cluster.stop();
  }
});
