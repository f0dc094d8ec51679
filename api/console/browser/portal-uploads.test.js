// The portal's uploads, through HAProxy and TLS. They run in Chromium, or in Firefox with BROWSER=firefox.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { test } from "node:test";
import { audit as auditInChromium } from "./support/audit.js";
import { button, launch, launchFirefox, link, logIn, see } from "./support/browser.js";
import { file, seeChecksum, sha256, startPortal } from "./support/portal.js";
import { until } from "./support/system.js";

/** @typedef {import("./support/browser.js").Page} Page */

const IS_FIREFOX = process.env.BROWSER === "firefox";
const DROPS = { skip: IS_FIREFOX && "no program can drop a folder into Firefox" };
const CHANGED = "the file has changed or cannot be read, so choose it again";

const { cluster, newTab, enter } = startPortal("uploads", IS_FIREFOX ? await launchFirefox() : await launch());
const audit = IS_FIREFOX ? async () => {} : auditInChromium;

/** @param {string[]} words */
const list = async (...words) => JSON.parse(await cluster.command([...words, "-o", "json"]));
/** @param {string} user */
const untilKept = (user) =>
  until("a part is kept", async () => (await list("upload", "list", "--user", user)).length > 0);

/** @param {Page} page @param {string} path */
async function drop(page, path) {
  const devTools = await page.context().newCDPSession(page);
  const data = { items: [], files: [path], dragOperationsMask: 1 };
  for (const type of /** @type {const} */ (["dragEnter", "dragOver", "drop"])) {
    await devTools.send("Input.dispatchDragEvent", { type, x: 300, y: 300, data });
  }
}

/** Writes a local file, with a time long before any change of it. @param {string} name @param {Buffer | string} data */
function localFile(name, data) {
  const path = `${cluster.folder}/${name}`;
  writeFileSync(path, data);
  utimesSync(path, 1e9, 1e9);
  return path;
}

/** Makes a link that takes files, and opens it. @param {Page} owner @param {Page} guest */
async function askForFiles(owner, guest, uses = 10) {
  await link(owner, "Ask for files").click();
  await owner.getByLabel("Number of files").fill(String(uses));
  await button(owner, "Create the link").click();
  await guest.goto(await owner.locator("#address").innerText());
}

/** Removes all from a folder as an automation would, and returns the paths without a visit's mark. @param {string} folder */
function collect(folder) {
  const found = readdirSync(folder, { recursive: true }).map((path) => String(path).replace(/-\w{12}/, ""));
  for (const name of readdirSync(folder)) rmSync(`${folder}/${name}`, { recursive: true });
  return found.filter((path) => path !== "invoices").sort();
}

/** Replaces a file's bytes, and never shortens it. @param {string} path @param {Buffer} data */
const overwrite = (path, data) => writeFileSync(path, data, { flag: "r+" });

/** Counts the files that the page hands to its worker. @param {Page} page */
async function countReadings(page) {
  await page.evaluate(() => {
    const send = Worker.prototype.postMessage;
    Worker.prototype.postMessage = function (/** @type {File} */ message) {
      Reflect.set(window, "readings", Reflect.get(window, "readings") + 1);
      send.call(this, message);
    };
    Reflect.set(window, "readings", 0);
  });
  return () => page.evaluate(() => Reflect.get(window, "readings"));
}

test("the page asks before it reads or replaces a file, and then hashes it once", async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "careful");
  const readings = await countReadings(page);
  const data = randomBytes(3 << 20);
  writeFileSync(`${folder}/a`, "old");

  await page.setInputFiles("#chosen", localFile("a", data));
  await see(page, "Not stored: a file of this name exists.");
  assert.deepEqual([await readings(), readFileSync(`${folder}/a`, "utf8")], [0, "old"]);

  await button(page, "Replace").click();
  await see(page, "1 of 1 stored");
  // Only a second reading shows Firefox that a file has not changed.
  assert.deepEqual([await readings(), readFileSync(`${folder}/a`)], [IS_FIREFOX ? 2 : 1, data]);
});

test("a reading shows its progress, and takes a click on Cancel", async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "impatient");
  const local = localFile("huge.bin", "");
  truncateSync(local, 200 * 2 ** 30);

  await page.setInputFiles("#chosen", local);
  await see(page, /Reading: .* of 200 GiB/);
  await button(page, "Cancel").click();
  await see(page, "Cancelled.");
  rmSync(local);

  await page.setInputFiles("#chosen", [file("next")]);
  await see(page, "1 of 2 stored");
  assert.deepEqual(collect(folder), ["next"]);
});

test("a button chooses a folder", DROPS, async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "chooser");
  mkdirSync(`${cluster.folder}/march/week 1`, { recursive: true });
  writeFileSync(`${cluster.folder}/march/week 1/a.csv`, "a");

  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), button(page, "Choose a folder").click()]);
  await chooser.setFiles(`${cluster.folder}/march`);
  await see(page, "1 of 1 stored");
  assert.deepEqual(collect(folder), ["march", "march/week 1", "march/week 1/a.csv"]);
});

test("the page takes a dropped folder", DROPS, async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "gardener");
  mkdirSync(`${cluster.folder}/tree/deep/empty`, { recursive: true });
  writeFileSync(`${cluster.folder}/tree/deep/b`, "b");
  await drop(page, `${cluster.folder}/tree`);
  await see(page, "2 of 2 stored");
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

test("a guest's folder arrives once, and shows as stored again", DROPS, async (t) => {
  const [page, guest] = [await newTab(t), await newTab(t)];
  const folder = await enter(page, "scanner");
  await askForFiles(page, guest);
  mkdirSync(`${cluster.folder}/scans/empty`, { recursive: true });
  writeFileSync(`${cluster.folder}/scans/a.pdf`, "a");

  const send = async () => {
    await guest.reload();
    await drop(guest, `${cluster.folder}/scans`);
    await see(guest, "2 of 2 stored");
  };
  await send();
  await send();
  assert.deepEqual(collect(folder), ["scans", "scans/a.pdf", "scans/empty"]);
  await send();
  assert.deepEqual(collect(folder), []);
});

test("a guest's repeated files use up nothing, and another photo of the same name is no repeat", async (t) => {
  const [page, guest] = [await newTab(t), await newTab(t)];
  const folder = await enter(page, "collector");
  await askForFiles(page, guest, 3);
  const photos = ["one", "two", "three"].map((text) => file("image.jpg", Buffer.from(text)));
  /** @type {string[]} */
  const questions = [];
  guest.on("dialog", (dialog) => {
    questions.push(dialog.message());
    dialog.accept();
  });

  await guest.setInputFiles("#chosen", photos.slice(0, 2));
  await see(guest, "2 of 2 stored");
  assert.deepEqual(collect(folder), ["image (2).jpg", "image.jpg"]);

  await guest.reload();
  await guest.setInputFiles("#chosen", photos.toReversed());
  await see(guest, "3 of 3 stored");
  await see(guest, "Up to 0 more");
  await audit(guest, "portal-guest-repeat");
  assert.match(questions.join(), /^This link takes 1 more, and you have chosen 3/);
  assert.deepEqual(collect(folder), ["image (3).jpg"]);

  await guest.reload();
  await guest.setInputFiles("#chosen", [...photos, file("further")]);
  await see(guest, "3 of 4 stored");
  assert.deepEqual(collect(folder), []);
});

test("a guest can send a repeated file again on purpose", async (t) => {
  const [page, guest] = [await newTab(t), await newTab(t)];
  const folder = await enter(page, "forgetful");
  await askForFiles(page, guest);

  for (const stored of [["a.pdf"], []]) {
    await guest.reload();
    await guest.setInputFiles("#chosen", [file("a.pdf")]);
    await see(guest, "1 of 1 stored");
    assert.deepEqual(collect(folder), stored);
  }

  await button(guest, "Send again").click();
  await see(guest, "stored at");
  assert.deepEqual(collect(folder), ["a (2).pdf"]);
});

test("the server accepts the page's SHA-256", async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "counter");
  const files = [0, 1, 3_000_001].map((size) => file(`${size}.bin`, randomBytes(size)));

  await page.setInputFiles("#chosen", files);
  await see(page, "3 of 3 stored");
  const stored = files.map(({ name }) => sha256(readFileSync(`${folder}/${name}`)));
  assert.deepEqual(await page.locator(".sum span").allTextContents(), stored);
});

// Playwright cannot change what a worker of Firefox gets.
if (!IS_FIREFOX) {
  for (const [lack, code] of Object.entries({
    WebAssembly: "delete globalThis.WebAssembly;",
    HTTPS: "delete Crypto.prototype.subtle;",
  })) {
    test(`a browser without ${lack} uploads too`, async (t) => {
      const page = await newTab(t);
      await enter(page, `without-${lack.toLowerCase()}`);
      await page.context().route(/hash\.js/, async (route) => {
        const response = await route.fetch();
        await route.fulfill({ response, body: code + (await response.text()) });
      });

      await page.setInputFiles("#chosen", [file("a")]);
      await seeChecksum(page, Buffer.from("a"));
    });
  }

  test("an upload waits for a worker's script that fails to load at first", async (t) => {
    const page = await newTab(t);
    await enter(page, "early");
    await page.context().route(/hash\.js/, (route) => route.fulfill({ status: 404 }), { times: 1 });

    await page.setInputFiles("#chosen", [file("a")]);
    await seeChecksum(page, Buffer.from("a"));
  });
}

for (const [change, content] of Object.entries({ grown: "bolts,12500", shrunk: "bolts,1", rewritten: "bolts,99" })) {
  test(`a file that was ${change} after it was chosen is stored whole or not at all`, async (t) => {
    const page = await newTab(t);
    const folder = await enter(page, change);
    writeFileSync(`${folder}/orders.csv`, "yesterday");
    const local = localFile("orders.csv", "bolts,10");
    await page.setInputFiles("#chosen", local);
    await see(page, "0 of 1 stored");

    writeFileSync(local, content);
    await button(page, "Replace").click();
    // Firefox can still read a file of the same size.
    const isRead = IS_FIREFOX && change === "rewritten";
    if (isRead) await seeChecksum(page, Buffer.from(content));
    else await see(page, `Not stored: ${CHANGED}`);
    assert.equal(readFileSync(`${folder}/orders.csv`, "utf8"), isRead ? content : "yesterday");
  });
}

test("a file that was written anew after a cancelled upload is not joined to its part", async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "exporter", ["--upload-bandwidth", "10MiB"]);
  const local = localFile("export.bin", randomBytes(40 << 20));
  await page.setInputFiles("#chosen", local);
  await untilKept("exporter");
  await button(page, "Cancel").click();
  await see(page, "0 of 1 stored");

  const data = randomBytes(40 << 20);
  writeFileSync(local, data);
  await button(page, "Try again").click();
  await see(page, IS_FIREFOX ? "1 of 1 stored" : CHANGED);
  if (IS_FIREFOX) assert.equal(sha256(readFileSync(`${folder}/export.bin`)), sha256(data));
  else assert.deepEqual(collect(folder), []);
});

test("a file that changes during its upload does not show as stored", async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "hasty", ["--upload-bandwidth", IS_FIREFOX ? "4MiB" : "10MiB"]);
  const data = randomBytes(32 << 20);

  // The server holds the earlier version of a file that grows, and nothing of one that is rewritten.
  for (const [name, change] of Object.entries({ grows: appendFileSync, rewritten: overwrite })) {
    const local = localFile(name, data);
    await page.reload();
    await page.setInputFiles("#chosen", local);
    await untilKept("hasty");
    change(local, randomBytes(data.length));

    await see(page, CHANGED);
    await see(page, "0 of 1 stored");
    for (const stored of readdirSync(folder).filter((found) => found === name)) {
      assert.equal(sha256(readFileSync(`${folder}/${stored}`)), sha256(data), "broken promise P5: a spliced file");
    }
  }
});

test("one button repeats the uploads that an ended login has stopped", async (t) => {
  const page = await newTab(t);
  const folder = await enter(page, "sleeper");
  await cluster.command(["user", "update", "sleeper", "--portal", "files"]);
  await page.setInputFiles("#chosen", [file("a"), file("b")]);
  await see(page, "0 of 2 stored");
  await audit(page, "portal-logged-out");

  const [other] = await Promise.all([page.context().waitForEvent("page"), link(page, "Log in").click()]);
  await other.waitForURL(/login/);
  await logIn(other, other.url(), "sleeper");
  await other.close();

  // This page still has the token of the first login.
  await page.setInputFiles("#chosen", [file("c")]);
  await see(page, "0 of 3 stored");
  await button(page, "Try all again").click();
  await see(page, "3 of 3 stored");
  assert.deepEqual(collect(folder), ["a", "b", "c"]);
});

test("the history has an upload that was refused before its first byte", async (t) => {
  const page = await newTab(t);
  await enter(page, "refused", ["--file-patterns", "/in=!*.docx"]);
  await page.setInputFiles("#chosen", [file("notes.docx")]);
  await see(page, "0 of 1 stored");

  await until("the receipts name the file", async () => {
    await page.goto("/receipts");
    return (await page.locator("main").innerText()).includes("notes.docx");
  });
  assert.equal(await page.locator(".receipts li").count(), 1);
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
  await seeChecksum(page, data);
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
  await seeChecksum(page, data);
  assert.equal(sha256(readFileSync(`${folder}/scans.tar`)), sha256(data));
});
