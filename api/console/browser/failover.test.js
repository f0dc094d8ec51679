// The console through HAProxy and TLS, while one node after the other dies. Each step builds on the one before.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { audit } from "./support/audit.js";
import { BALANCER_SETTINGS, Balancer } from "./support/balancer.js";
import { button, field, launch, logIn, openTab, see } from "./support/browser.js";
import { Cluster } from "./support/cluster.js";
import { until } from "./support/system.js";

const cluster = new Cluster("failover");
const balancer = new Balancer();
const browser = await launch();
before(async () => {
  await cluster.start(3, BALANCER_SETTINGS);
  await Promise.all([cluster.addAdmin(), balancer.start(cluster)]);
});
after(() => Promise.all([browser.close(), cluster.stop()]));

/** @param {import("node:test").TestContext} t */
async function openOverview(t) {
  const page = await openTab(t, browser, balancer.origin, { ignoreHTTPSErrors: true });
  await logIn(page, "/");
  return page;
}

/** Returns the node at the end of the tab's HTTP/2 connection. @param {import("./support/browser.js").Page} page */
async function servingNode(page) {
  const label = await page.getByText("Live through").innerText();
  return cluster.nodes.find((node) => label.includes(node.name)) ?? assert.fail(label);
}

test("one login works on each node in turn", async (t) => {
  const page = await openOverview(t);
  const [{ name, secure, httpOnly }] = await page.context().cookies();
  assert.deepEqual([name.slice(0, 7), secure, httpOnly], ["__Host-", true, true]);
  const served = new Set();
  await until("all nodes have served the page", async () => {
    balancer.disconnect();
    await page.goto("sessions");
    return served.add(await servingNode(page)).size === 3;
  });
});

test("a node dies during a change, and Ask again makes it once", async (t) => {
  const page = await openOverview(t);
  const node = await servingNode(page);
  await page.goto("user/new");
  await field(page, "Name").fill("partner");
  await field(page, "Public keys").fill(cluster.publicKey);
  await field(page, "Password").fill("typed only once");

  balancer.losesAnswers = true;
  await button(page, "Create user").click();
  await until("the change is made", () => cluster.command(["user", "show", "partner"]));
  await node.child.kill();
  await see(page, "the outcome is not known");
  balancer.losesAnswers = false;
  assert.equal(await field(page, "Password").inputValue(), "typed only once");
  await audit(page, "no-answer");

  await balancer.untilPool({ ready: 2, live: 2 });
  await button(page, "Ask again").click();
  await see(page, "partner is created");
  assert.equal(
    JSON.parse(await cluster.command(["user", "history", "partner", "-o", "json"])).length,
    1,
    "broken promise P4: one request made two changes",
  );
  await page.goto("/");
  await see(page, "no node to spare");
  await audit(page, "one-node-dead");
});

test("with two nodes dead, an open page says so and the pages still draw", async (t) => {
  const page = await openOverview(t);
  await (await servingNode(page)).child.kill();
  await see(page, "No quorum");
  await balancer.untilPool({ ready: 0, live: 1 });
  for (const address of ["user?name=partner", "history", "cluster", "/"]) {
    const started = performance.now();
    const answer = await page.goto(address);
    assert.equal(answer?.status(), 200);
    await see(page, "No quorum");
    const [drawn, served] = [performance.now() - started, answer.request().timing().responseEnd].map(Math.round);
    t.diagnostic(`${address} was served in ${served} ms and drawn in ${drawn} ms`);
  }
  await see(page, "Not serving");
  assert.equal(await page.getByText("No answer", { exact: true }).count(), 2);
  await audit(page, "no-quorum");
});

test("without a quorum, a new login can read but not change", async (t) => {
  const page = await openTab(t, browser, balancer.origin, { ignoreHTTPSErrors: true });
  await page.goto("login");
  await see(page, "You can log in to read");
  await logIn(page, "user/edit?name=partner");
  assert.equal(await field(page, "Public keys").inputValue(), cluster.publicKey);
  assert(await button(page, "Save changes").isDisabled());
});
