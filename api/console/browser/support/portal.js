// A cluster whose portal is behind HAProxy and TLS, for the tests of one file.

import { createHash } from "node:crypto";
import { mkdirSync } from "node:fs";
import { after, before } from "node:test";
import { BALANCER_SETTINGS, Balancer, PORTAL_SETTINGS } from "./balancer.js";
import { logIn, openTab, see } from "./browser.js";
import { Cluster, PASSWORD } from "./cluster.js";

/** @param {Buffer} data */
export const sha256 = (data) => createHash("sha256").update(data).digest("hex");
/** @param {string} name @param {Buffer} buffer */
export const file = (name, buffer = Buffer.from(name)) => ({ name, buffer, mimeType: "application/octet-stream" });

/** Waits for a stored file's checksum, and opens it. @param {import("./browser.js").Page} page @param {Buffer} data */
export async function seeChecksum(page, data) {
  await page
    .locator(".sum", { hasText: sha256(data) })
    .getByText("Checksum")
    .click();
  await see(page, sha256(data));
}

/**
 * @param {string} name @param {import("playwright-core").Browser} browser
 * @param {(folder: string) => string} settings Returns further lines of TOML.
 */
export function startPortal(name, browser, settings = () => "") {
  const cluster = new Cluster(name);
  const balancer = new Balancer();
  before(async () => {
    await cluster.start(3, `${BALANCER_SETTINGS}\n${PORTAL_SETTINGS}\n${settings(cluster.folder)}`);
    await balancer.start(cluster);
  });
  after(() => Promise.all([browser.close(), cluster.stop()]));

  /** @param {import("node:test").TestContext} t */
  const newTab = (t, options = {}) =>
    openTab(t, browser, balancer.portal, { ignoreHTTPSErrors: true, baseURL: balancer.portal, ...options });

  /**
   * Creates a user, and logs it in. Returns the folder that the page shows.
   * @param {import("./browser.js").Page} page @param {string} user @param {string[]} options
   */
  async function enter(page, user, options = []) {
    const home = `${cluster.folder}/files/${user}`;
    await cluster.command(["user", "add", user, "--password-file", "-", "--portal", "all", ...options], PASSWORD);
    mkdirSync(`${home}/in/invoices`, { recursive: true });
    await logIn(page, "/browse/in", user);
    return `${home}/in`;
  }

  return { cluster, balancer, newTab, enter };
}
