// Prints what an upload of 256 MiB costs Chromium, beside the web client of the SFTPGo at SFTPGO_BIN if that is set.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { test } from "node:test";
import { launch, logIn } from "./support/browser.js";
import { Cluster, PASSWORD } from "./support/cluster.js";
import { Child, freePort, until } from "./support/system.js";

/** @typedef {import("playwright-core").Browser} Browser */
/** @typedef {import("playwright-core").Page} Page */
/** @typedef {{page: Page, stored: string, upload: () => Promise<void>}} Uploader */

const ROUNDS = 5;
const DATA = randomBytes(256 << 20);

/** Returns the CPU seconds of all the browser's processes. @param {Browser} browser */
async function cpuSeconds(browser) {
  const devTools = await browser.newBrowserCDPSession();
  const { processInfo } = await devTools.send("SystemInfo.getProcessInfo");
  await devTools.detach();
  return processInfo.reduce((sum, { cpuTime }) => sum + cpuTime, 0);
}

/** @param {Browser} browser @param {Uploader} uploader */
async function measure(browser, { page, stored, upload }) {
  rmSync(stored, { force: true });
  await page.reload({ waitUntil: "networkidle" });
  const sent = page.waitForRequest((request) => request.url().includes("large.bin") && request.method() !== "HEAD");
  const firstByte = sent.then(() => performance.now());

  const cpuBefore = await cpuSeconds(browser);
  const begun = performance.now();
  await upload();
  const whole = (performance.now() - begun) / 1000;
  const cpu = (await cpuSeconds(browser)) - cpuBefore;

  assert(readFileSync(stored).equals(DATA));
  return { cpu, firstByte: ((await firstByte) - begun) / 1000, whole };
}

/** @param {Browser} browser @param {Cluster} cluster @param {string} local @returns {Promise<Uploader>} */
async function startFlotilla(browser, cluster, local) {
  const address = `127.0.0.1:${await freePort()}`;
  await cluster.start(1, `portal.listen = [{ address = "${address}" }]`);
  await cluster.command(["user", "add", "acme", "--password-file", "-", "--portal", "files"], PASSWORD);

  const page = await browser.newPage();
  await logIn(page, `http://${address}/browse/`, "acme");
  const upload = async () => {
    await page.setInputFiles("#chosen", local);
    await page.waitForSelector(".stored-file", { timeout: 0 });
  };
  return { page, stored: `${cluster.folder}/files/acme/large.bin`, upload };
}

/** @param {Browser} browser @param {string} program @param {string} local @returns {Promise<Uploader>} */
async function startSftpgo(browser, program, local) {
  const folder = dirname(local);
  const port = await freePort();
  const settings = {
    sftpd: { bindings: [{ port: 0 }] },
    data_provider: { driver: "memory", name: "" },
    httpd: {
      bindings: [{ address: "127.0.0.1", port }],
      templates_path: `${dirname(program)}/templates`,
      static_files_path: `${dirname(program)}/static`,
    },
    smtp: { templates_path: `${dirname(program)}/templates` },
  };
  const account = { username: "acme", password: PASSWORD, status: 1 };
  const user = { ...account, home_dir: `${folder}/sftpgo`, permissions: { "/": ["*"] } };
  writeFileSync(`${folder}/sftpgo.json`, JSON.stringify(settings));
  writeFileSync(
    `${folder}/users.json`,
    JSON.stringify({ users: [user], admins: [{ ...account, permissions: ["*"] }] }),
  );
  new Child(program, ["serve", "--config-dir", folder, "--loaddata-from", `${folder}/users.json`]);

  const page = await browser.newPage();
  await until("SFTPGo answers", () => page.goto(`http://127.0.0.1:${port}/web/client/login`));
  await page.fill("[name=username]", "acme");
  await page.fill("[name=password]", PASSWORD);
  await page.keyboard.press("Enter");
  await page.waitForURL(/files/);

  const upload = async () => {
    const answer = page.waitForResponse(/large\.bin/, { timeout: 0 });
    // The page's drop zone ignores its button for a while, so this calls what the button would.
    await page.evaluate(() => document.body.insertAdjacentHTML("beforeend", '<input id="chosen" type="file">'));
    await page.setInputFiles("#chosen", local);
    await page.evaluate('uploadFiles([...document.querySelector("#chosen").files])');
    await answer;
  };
  return { page, stored: `${folder}/sftpgo/large.bin`, upload };
}

test("the costs are printed", async () => {
  const cluster = new Cluster("upload-cost");
  const browser = await launch();
  const local = `${cluster.folder}/large.bin`;
  writeFileSync(local, DATA);

  try {
    const uploaders = new Map([["Flotilla", await startFlotilla(browser, cluster, local)]]);
    const peer = process.env.SFTPGO_BIN;
    if (peer) uploaders.set("SFTPGo", await startSftpgo(browser, peer, local));

    for (let round = 0; round < ROUNDS; round++) {
      for (const [name, uploader] of uploaders) {
        const { cpu, firstByte, whole } = await measure(browser, uploader);
        console.log(
          `${name}: ${cpu.toFixed(2)} s of CPU, first byte ${firstByte.toFixed(2)} s, end ${whole.toFixed(2)} s`,
        );
      }
    }
  } finally {
    await Promise.all([browser.close(), cluster.stop()]);
  }
});
