// The tutorial of docs/subsystem.md, from the first run to a backup, in three ways of using a browser.

import assert from "node:assert/strict";
import { after, afterEach, beforeEach, test } from "node:test";
import { button, field, launch, link, openTab, section, see } from "./support/browser.js";
import { Cluster, PASSWORD } from "./support/cluster.js";

/** @typedef {import("playwright-core").Locator} Locator */
/**
 * @typedef {object} Device
 * @property {(target: Locator, key?: string) => Promise<void>} press
 * @property {(target: Locator, text: string) => Promise<void>} type
 */

/** @type {Device} */
const mouse = { press: (target) => target.click(), type: (target, text) => target.fill(text) };

/** @type {Device} */
const keyboard = {
  press: async (target, key = "Enter") => (await tabTo(target)).press(key),
  type: async (target, text) => (await tabTo(target)).insertText(text),
};

/** Moves the focus to an element by Tab or Shift+Tab, and returns the keyboard. @param {Locator} target */
async function tabTo(target) {
  await target.waitFor();
  await target.page().waitForLoadState();
  for (let presses = 0; presses < 100; presses++) {
    // The element is found anew each time, because a live update may replace it.
    const key = await target.evaluateAll(([element]) => {
      if (element.matches(":focus-visible")) return "";
      const position = element.compareDocumentPosition(document.activeElement ?? document.body);
      return position & Node.DOCUMENT_POSITION_FOLLOWING ? "Shift+Tab" : "Tab";
    });
    if (!key) return target.page().keyboard;
    await target.page().keyboard.press(key);
  }
  assert.fail(`Tab does not reach ${target}`);
}

const browser = await launch();
after(() => browser.close());
/** @type {Cluster} */
let cluster;
beforeEach(() => {
  cluster = new Cluster("tutorial");
  return cluster.start(1);
});
afterEach(() => cluster.stop());

for (const { way, device, javaScriptEnabled } of [
  { way: "by mouse", device: mouse, javaScriptEnabled: true },
  { way: "without JavaScript", device: mouse, javaScriptEnabled: false },
  { way: "by keyboard", device: keyboard, javaScriptEnabled: true },
]) {
  test(`the tutorial works ${way}`, async (t) => {
    const page = await openTab(t, browser, cluster.nodes[0].origin, { javaScriptEnabled });
    await createAdmin(page, device);
    await createUser(page, device);
    await Promise.all([proveLimits(), saveBackup(page, device)]);
  });
}

/** @param {import("./support/browser.js").Page} page @param {Device} device */
async function createAdmin(page, { press, type }) {
  await page.goto("/");
  await type(field(page, "Admin token"), cluster.token);
  await type(field(page, "Name"), "admin");
  await type(field(page, "Password"), PASSWORD);
  await type(field(page, "Password again"), PASSWORD);
  await press(button(page, "Create and log in"));
}

/** @param {import("./support/browser.js").Page} page @param {Device} device */
async function createUser(page, { press, type }) {
  await press(link(page, "Users"));
  await page.waitForURL("users");
  await press(link(page, "New user"));
  await type(field(page, "Name"), "partner");
  await type(field(page, "Public keys"), cluster.publicKey);
  await press(section(page, "Permissions"));
  await type(field(page, "Folder 1"), "/test");
  await field(page, "Allowed in folder 1").selectOption("Upload new files");
  await press(section(page, "Limits"));
  await type(field(page, "Files"), "five");
  await type(field(page, "Upload speed"), "128");
  await type(field(page, "Download speed"), "128");
  await press(button(page, "Create user"));

  // The wrong field gets the focus. `proveLimits` shows that the other fields retain their input.
  await field(page, "Files").and(page.locator("[aria-invalid]:focus")).waitFor();
  await page.keyboard.press("ControlOrMeta+a");
  await page.keyboard.type("5\n");
  await see(page, "partner is created, and its folders are ready.");
}

async function proveLimits() {
  /** @param {string[]} commands */
  const sftp = (...commands) => cluster.sftp("partner", commands).finish();
  const started = performance.now();
  await sftp(`put ${cluster.file(320_000)} /test/1`);
  // A slow machine cannot fail this lower bound. It allows for a burst of one second.
  assert(performance.now() - started > 1_500, "the upload was faster than 128 KB/s");
  const listing = await sftp(...[2, 3, 4, 5].map((name) => `put ${cluster.file(1)} /test/${name}`), "ls -1 /test");
  assert.equal(listing.match(/^\/test\/\d$/gm)?.length, 5);
  await assert.rejects(sftp(`put ${cluster.file(1)} /test/6`), /Failure/);
  await assert.rejects(sftp(`get /test/2 ${cluster.folder}`), /Permission denied/);
  await assert.rejects(sftp("rm /test/2"), /Permission denied/);
}

/** @param {import("./support/browser.js").Page} page @param {Device} device */
async function saveBackup(page, { press }) {
  await press(link(page, "Maintenance"));
  const [download] = await Promise.all([page.waitForEvent("download"), press(button(page, "Download a backup"))]);
  assert.match(await cluster.command(["backup", "inspect", await download.path()]), /\busers:? +1\b/);
}
