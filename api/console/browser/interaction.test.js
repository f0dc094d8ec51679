// What only a browser can show: live updates, shortcuts, uploads and other origins.

import assert from "node:assert/strict";
import { renameSync, statSync } from "node:fs";
import { createServer } from "node:http";
import { after, before, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { audit } from "./support/audit.js";
import { button, field, launch, link, logIn, openTab, see } from "./support/browser.js";
import { Cluster } from "./support/cluster.js";
import { listen, until } from "./support/system.js";

const cluster = new Cluster("interaction");
const browser = await launch();
before(async () => {
  await cluster.start(3);
  await cluster.addAdmin();
  await cluster.addUser("partner", ["--upload-bandwidth=500", "--download-bandwidth=500", "--make-folders"]);
});
after(() => Promise.all([browser.close(), cluster.stop()]));

/** @param {import("node:test").TestContext} t @param {string} address */
async function open(t, address, options = {}) {
  const page = await openTab(t, browser, cluster.nodes[0].origin, options);
  await logIn(page, address);
  return page;
}

/** Returns how often the nodes have asked each other for live figures. */
async function reportRequests() {
  let sum = 0;
  for (const { origin } of cluster.nodes) {
    const headers = { authorization: `Bearer ${cluster.token}` };
    const metrics = await (await fetch(`${origin}/metrics`, { headers })).text();
    sum += Number(/^flotilla_report_requests_total (\d+)/m.exec(metrics)?.[1] ?? 0);
  }
  return sum;
}

/** Waits until no node asks for two intervals of a live page. An absence has no event to await. */
function untilNobodyAsks() {
  return until("the nodes stop asking", async () => {
    const earlier = await reportRequests();
    await setTimeout(2_200);
    return (await reportRequests()) === earlier;
  });
}

test("nodes ask their peers only while somebody looks", async (t) => {
  assert.equal(await reportRequests(), 0);
  const page = await open(t, "/");
  const atLoad = await reportRequests();
  await until("the open page makes its node ask", async () => (await reportRequests()) > atLoad);
  await page.close();
  await untilNobodyAsks();
});

test("a transfer on another node appears with its rate, and is ended", async (t) => {
  const page = await open(t, "sessions");
  await see(page, "Nobody is connected");
  const client = cluster.sftp("partner", [`put ${cluster.file(1e9)} large.bin`], { node: 1 });
  await page.getByRole("row", { name: /partner.*node2.*large\.bin.* [3-6]\d\d(\.\d)? KiB\/s/ }).waitFor();
  await button(page, /^End… session/).click();
  await see(page, "This interrupts 1 transfer.");
  await button(page, "End 1 session").click();
  await see(page, "Ended 1 session.");
  await assert.rejects(client.finish());
  await see(page, "Nobody is connected");
});

test("a slow download shows what was sent, not what the client has requested", async (t) => {
  const page = await open(t, "sessions");
  const copy = `${cluster.folder}/copy.bin`;
  renameSync(cluster.file(2e9), `${cluster.folder}/files/partner/film.bin`);
  const client = cluster.sftp("partner", [`get film.bin ${copy}`], { node: 1 });
  const row = page.getByRole("row", { name: /film\.bin ([2-9]|\d\d+)(\.\d)? MiB [3-6]\d\d(\.\d)? KiB\/s/ });
  const shown = Number(/([\d.]+) MiB/.exec(await row.innerText())?.[1]);
  const arrived = statSync(copy).size / 2 ** 20;
  await cluster.command(["user", "update", "partner", "--disable"]);
  await assert.rejects(client.finish());
  await cluster.command(["user", "update", "partner", "--enable"]);
  await see(page, "Nobody is connected");
  assert(shown < arrived + 0.75, `${shown} MiB are shown, and ${arrived} MiB have arrived`);
});

test("a paused page stays as it is, and catches up at Resume", async (t) => {
  const page = await open(t, "sessions");
  await see(page, "Live through node1");
  await button(page, "Pause").click();
  await see(page, "Paused at");
  const client = cluster.sftp("partner", ["pwd"], { node: 2 });
  await until("the client is logged in", () => client.stdout);
  await untilNobodyAsks();
  await see(page, "Nobody is connected");
  await button(page, "Resume").click();
  await see(page, "1 session of 1 user");
  await client.finish();
});

test("a logout through another node ends a live page", async (t) => {
  const page = await open(t, "sessions");
  await see(page, "Live through node1");
  const other = await openTab(t, browser, cluster.nodes[1].origin);
  await other.context().addCookies(await page.context().cookies());
  await other.goto("users");
  await other.locator("#account > summary").click();
  await button(other, "Log out").click();
  await button(page, "Log in").waitFor();
});

test("a form from another port changes nothing, even with valid tokens", async (t) => {
  let copy = "";
  const site = createServer((_, response) => response.setHeader("content-type", "text/html; charset=utf-8").end(copy));
  const otherOrigin = `http://127.0.0.1:${await listen(site)}`;
  const page = await open(t, "user/new", { otherOrigin });
  copy = `<form method="post" action="${page.url()}">${await page.locator("main form").innerHTML()}</form>`;
  await page.goto(otherOrigin);
  await field(page, "Name").fill("forged");
  await field(page, "Public keys").fill(cluster.publicKey);
  await button(page, "Create user").click();
  await see(page, "This form came from another site");
  assert.doesNotMatch(await cluster.command(["user", "list"]), /forged/, "broken promise: a forged form made a user");
});

test("a downloaded dump brings a deleted user back, and a broken one loads nothing", async (t) => {
  await cluster.addUser("restored");
  const page = await open(t, "maintenance");
  const [dump] = await Promise.all([page.waitForEvent("download"), button(page, "Download a dump").click()]);
  await cluster.command(["user", "remove", "restored"]);
  await field(page, "Dump file").setInputFiles(cluster.file(10));
  await button(page, "Load the dump").click();
  await see(page, "Nothing was loaded.");
  await field(page, "Dump file").setInputFiles(await dump.path());
  await button(page, "Load the dump").click();
  await see(page, "The dump is loaded.");
  await cluster.sftp("restored", ["ls"]).finish();
  await audit(page, "dump-loaded");
});

test("shortcuts lead to a page, a row and the search", async (t) => {
  const page = await open(t, "sessions");
  await page.keyboard.type("gu");
  await page.waitForURL("users");
  await page.keyboard.press("j");
  await link(page, "partner").and(page.locator(":focus")).waitFor();
  await page.keyboard.type("/part\n");
  await page.waitForURL("search?q=part");
});

test("an automation is made with pickers, and its failure is shown with its file", async (t) => {
  await cluster.addUser("supplier", ["--make-folders"]);
  const page = await open(t, "automation/edit?on=arrival");
  await field(page, "Name").fill("orders");
  await field(page, "Users, entry 1").fill("supplier");
  await button(page, "More users").click();
  await field(page, "Users, entry 3").waitFor();
  assert.equal(await page.locator("#known-users option[value=supplier]").count(), 1);
  await page.locator("[name=move_to]").fill("/done");
  await audit(page, "automation-pickers");
  await page.keyboard.press("Enter");
  await button(page, "Save").click();
  await see(page, "orders is saved");

  await cluster.sftp("supplier", [`put ${cluster.file(10)} order.csv`, "rm order.csv"]).finish();
  const failures = page.getByRole("group", { name: "Failures" });
  await failures.getByText("/order.csv").waitFor();
  await audit(page, "automation-failure");

  await button(page, "Dismiss…").click();
  await button(page, "Dismiss").click();
  await see(page, "dismissed");
  assert.equal(await failures.count(), 0);
});
