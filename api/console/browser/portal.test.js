// The portal in Chromium, through HAProxy and TLS: every page, uploads, and a node that dies during one.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { audit } from "./support/audit.js";
import { BALANCER_SETTINGS, Balancer, PORTAL_SETTINGS } from "./support/balancer.js";
import { button, field, launch, link, logIn, openTab, see } from "./support/browser.js";
import { Cluster, PASSWORD } from "./support/cluster.js";
import { until } from "./support/system.js";

/** @typedef {import("./support/browser.js").Page} Page */

const cluster = new Cluster("portal");
const balancer = new Balancer();
const browser = await launch();
before(async () => {
  await cluster.start(3, `${BALANCER_SETTINGS}\n${PORTAL_SETTINGS}`);
  await balancer.start(cluster);
});
after(() => Promise.all([browser.close(), cluster.stop()]));

/** @param {Buffer} data */
const sha256 = (data) => createHash("sha256").update(data).digest("hex");
/** @param {string} name @param {Buffer} buffer */
const file = (name, buffer = Buffer.from(name)) => ({ name, buffer, mimeType: "application/octet-stream" });
/** @param {import("node:test").TestContext} t */
const newTab = (t, options = {}) =>
  openTab(t, browser, balancer.portal, { ignoreHTTPSErrors: true, baseURL: balancer.portal, ...options });

/** @param {string[]} words */
const list = async (...words) => JSON.parse(await cluster.command([...words, "-o", "json"]));
/** @param {string} user */
const untilKept = (user) =>
  until("a part is kept", async () => (await list("upload", "list", "--user", user)).length > 0);

/** Creates a user, and logs it in. @param {Page} page @param {string} name @param {string[]} options */
async function enter(page, name, options = []) {
  const home = `${cluster.folder}/files/${name}`;
  await cluster.command(["user", "add", name, "--password-file", "-", "--portal", "all", ...options], PASSWORD);
  mkdirSync(`${home}/in/invoices`, { recursive: true });
  await logIn(page, "/browse/in", name);
  return `${home}/in`;
}

/** @param {Page} page @param {string} path */
async function drop(page, path) {
  const devTools = await page.context().newCDPSession(page);
  const data = { items: [], files: [path], dragOperationsMask: 1 };
  for (const type of /** @type {const} */ (["dragEnter", "dragOver", "drop"])) {
    await devTools.send("Input.dispatchDragEvent", { type, x: 300, y: 300, data });
  }
}

test("every page passes the audit, and a guest's file arrives", async (t) => {
  const [page, guest] = [await newTab(t), await newTab(t)];
  await guest.goto("/login");
  await audit(guest, "portal-login");
  const folder = await enter(page, "partner1", ["--quota-size", "10MiB", "--file-patterns", "/in=!*.docx"]);
  writeFileSync(`${folder}/<img src=x>\u202e.csv`, "x");
  await page.setInputFiles("#chosen", [file("orders-0412.csv", randomBytes(812_000)), file("notes.docx")]);
  await see(page, "1 of 2 stored");
  await see(page, "1 folder, 2 files");
  await audit(page, "portal-files");
  const [download] = await Promise.all([page.waitForEvent("download"), link(page, "orders-0412.csv").click()]);
  assert.deepEqual(readFileSync(await download.path()), readFileSync(`${folder}/orders-0412.csv`));

  await link(page, "Ask for files").click();
  await field(page, "Message").fill("Signed delivery notes for March");
  await audit(page, "portal-new-link");
  await field(page, "Label").fill("Carrier, March");
  await button(page, "Create the link").click();
  const address = await page.locator("#address").innerText();
  await audit(page, "portal-link-ready");
  await guest.goto(address);
  await guest.setInputFiles("#chosen", [file("delivery-note-17.pdf")]);
  await see(guest, sha256(Buffer.from("delivery-note-17.pdf")));
  await audit(guest, "portal-guest-drop");

  await page.goto("/share/in?kind=folder");
  await field(page, "Password for guests").fill("a word");
  await field(page, "Include the subfolders").check();
  await button(page, "Create the link").click();
  await guest.goto(await page.locator("#address").innerText());
  await audit(guest, "portal-guest-password");
  await field(guest, "Password").fill("a word");
  await button(guest, "Open").click();
  await see(guest, "delivery-note-17-");
  await audit(guest, "portal-guest-folder");
  await link(guest, "invoices").click();
  await see(guest, "0 files");
  await audit(guest, "portal-guest-subfolder");

  const forms = ["password", "add-key", "codes"].map((form) => `/account?do=${form}`);
  for (const path of ["/receipts", "/links", "/account", ...forms, "/browse/in?do=rename", "/browse/none"]) {
    await page.goto(path);
    await audit(page, `portal${path.replace(/\W+/g, "-")}`);
  }
});

test("the page asks before it replaces a file, and takes a dropped folder", async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "careful");
  writeFileSync(`${folder}/a`, "old");
  await page.setInputFiles("#chosen", [file("a")]);
  await see(page, "Not stored: a file of this name exists.");
  assert.equal(readFileSync(`${folder}/a`, "utf8"), "old");
  await button(page, "Replace").click();
  await see(page, "1 of 1 stored");
  assert.equal(readFileSync(`${folder}/a`, "utf8"), "a");

  mkdirSync(`${cluster.folder}/tree/deep/empty`, { recursive: true });
  writeFileSync(`${cluster.folder}/tree/deep/b`, "b");
  await drop(page, `${cluster.folder}/tree`);
  await see(page, "3 of 3 stored");
  assert.equal(readFileSync(`${folder}/tree/deep/b`, "utf8"), "b");
});

test("one decision replaces or skips all files that exist", async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "repeater");
  const names = ["a", "b", "c"];
  const contents = () => names.map((name) => readFileSync(`${folder}/${name}`, "utf8"));
  for (const name of names) writeFileSync(`${folder}/${name}`, "old");

  await page.setInputFiles(
    "#chosen",
    [...names, "new"].map((name) => file(name)),
  );
  await see(page, "1 of 4 stored");
  await audit(page, "portal-conflicts");
  await button(page, "Skip all").click();
  assert.equal(await page.getByText("Skipped").count(), 3);
  assert.deepEqual(contents(), ["old", "old", "old"]);

  await page.setInputFiles(
    "#chosen",
    names.map((name) => file(name)),
  );
  await button(page, "Replace all").click();
  await see(page, "4 of 7 stored");
  assert.deepEqual(contents(), names);
});

test("a partner sorts, downloads, moves and removes several files, and reads them on a phone", async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "clerk", ["--retention", "/in=30d"]);
  const report = (/** @type {number} */ day) => `daily-settlement-report-warehouse-north-2026-03-0${day}.csv`;
  for (const day of [1, 2, 3]) {
    writeFileSync(`${folder}/${report(day)}`, "x".repeat(day));
    utimesSync(`${folder}/${report(day)}`, 2e9 - day * 1e5, 2e9 - day * 1e5);
  }
  await page.reload();
  await see(page, "Files are removed after 30 days.");
  await link(page, "Size").click();
  await page.waitForURL(/sort=size/);
  assert.deepEqual(await page.locator("td a.name").allInnerTexts(), ["invoices", ...[3, 2, 1].map(report)]);

  await field(page, "Select all on this page").check();
  await see(page, "4 selected");
  await audit(page, "portal-selection");
  const [download] = await Promise.all([page.waitForEvent("download"), button(page, "Download as ZIP").click()]);
  assert.match(execFileSync("unzip", ["-l", await download.path()], { encoding: "utf8" }), /4 files/);

  await page.setViewportSize({ width: 360, height: 640 });
  const name = page.locator("td.name", { hasText: report(1) });
  assert(await name.evaluate((cell) => cell.scrollWidth <= cell.clientWidth));
  assert(await name.locator("time").isVisible());

  await field(page, "Select invoices").uncheck();
  await button(page, "Move…").click();
  await field(page, "To the folder").fill("invoices");
  await audit(page, "portal-move");
  await button(page, "Move").click();
  await see(page, "Moved to /in/invoices: 3 items.");

  await field(page, "Select invoices").check();
  await button(page, "Remove…").click();
  await see(page, "3 files and 1 folder");
  await audit(page, "portal-remove");
  await button(page, "Remove").click();
  await see(page, "0 files");
  assert.deepEqual(readdirSync(folder), []);
});

test("a guest sends a folder, and two photos of one name", async (t) => {
  const [page, guest] = [await newTab(t), await newTab(t)];
  const folder = await enter(page, "collector");
  await link(page, "Ask for files").click();
  await button(page, "Create the link").click();
  await guest.goto(await page.locator("#address").innerText());

  mkdirSync(`${cluster.folder}/scans/empty`, { recursive: true });
  writeFileSync(`${cluster.folder}/scans/a.pdf`, "a");
  await drop(guest, `${cluster.folder}/scans`);
  await see(guest, "2 of 2 stored");
  await guest.setInputFiles(
    "#chosen",
    ["one", "two"].map((text) => file("image.jpg", Buffer.from(text))),
  );
  await see(guest, "4 of 4 stored");
  await guest.evaluate(() => {
    window.confirm = (question) => {
      document.body.append(question ?? "");
      return false;
    };
  });
  await guest.setInputFiles(
    "#chosen",
    Array.from("abcdefgh", (name) => file(name)),
  );
  await see(guest, "This link takes 7 more, and you have chosen 8.");

  const found = readdirSync(folder, { recursive: true }).map((path) => String(path).replace(/-\w{12}/, ""));
  assert.deepEqual(found.sort(), ["image (2).jpg", "image.jpg", "invoices", "scans", "scans/a.pdf", "scans/empty"]);
});

test("a partner is guided through its first password and its codes", async (t) => {
  const page = await newTab(t);
  await enter(page, "newcomer");
  await cluster.command(["user", "setup", "newcomer", "--password", "--codes"]);
  await page.goto("/login");
  await field(page, "Name").fill("newcomer");
  await field(page, "Password").fill(PASSWORD);
  await button(page, "Log in").click();
  await see(page, "Before you go on, change the password and set up one-time codes.");
  await audit(page, "portal-setup");
  await button(page, "Log out").click();
  await page.waitForURL(/login/);
});

test("the forms work without the script", async (t) => {
  const page = await newTab(t, { javaScriptEnabled: false });
  const folder = await enter(page, "plain");
  await page.setInputFiles("#chosen", [file("a"), file("b")]);
  await page.locator("#upload .unscripted").click();
  await see(page, "Stored: 2 files.");
  await field(page, "Actions for a").click();
  await link(page, "Rename").click();
  await field(page, "Name").fill("c");
  await button(page, "Rename").click();
  await see(page, "It is renamed.");
  assert.equal(readFileSync(`${folder}/c`, "utf8"), "a");
});

test("a part of other content is not continued, though name, size and time are the same", async (t) => {
  const [page, data, local] = [await newTab(t), randomBytes(64 << 20), `${cluster.folder}/build.bin`];
  const folder = await enter(page, "builder", ["--upload-bandwidth", "10MiB"]);
  const choose = () => {
    writeFileSync(local, data);
    utimesSync(local, 1e9, 1e9);
    return page.setInputFiles("#chosen", local);
  };
  await choose();
  await untilKept("builder");
  await button(page, "Cancel").click();
  await see(page, "Cancelled");
  data[0] ^= 1;
  await choose();
  await see(page, sha256(data));
  assert.equal(sha256(readFileSync(`${folder}/build.bin`)), sha256(data));
});

test("an upload outlives another page and its node, and ends with the right SHA-256", async (t) => {
  const [page, data] = [await newTab(t), randomBytes(40 << 20)];
  const folder = await enter(page, "unlucky", ["--max-sessions", "1", "--upload-bandwidth", "4MiB"]);
  writeFileSync(`${cluster.folder}/scans.tar`, data);
  await page.setInputFiles("#chosen", `${cluster.folder}/scans.tar`);
  await untilKept("unlucky");
  await link(page, "invoices").click();
  await see(page, "0 files");
  await audit(page, "portal-uploading");
  const sessions = await list("session", "list", "--user", "unlucky");
  cluster.nodes[Number.parseInt(sessions[0].id, 10) - 1].child.process.kill("SIGKILL");
  await see(page, "Resumed at");
  await see(page, sha256(data));
  assert.equal(sha256(readFileSync(`${folder}/scans.tar`)), sha256(data));
});
