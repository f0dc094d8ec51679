// A browser's tabs. A script error, a policy violation or a request to another origin fails the test of a tab.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { chromium } from "playwright-core";
import { PASSWORD } from "./cluster.js";
import { TIMEOUT_MS } from "./system.js";

/** @typedef {import("playwright-core").Page} Page */

export const DESKTOP = { width: 1440, height: 900 };
/** The headless shell is Chromium without its own user interface, which costs time in every tab. */
const PROGRAMS = ["chromium-headless-shell", "chromium"];

/** @param {string[]} names */
function findProgram(names) {
  const folders = process.env.PATH?.split(":") ?? [];
  return names.flatMap((name) => folders.map((folder) => `${folder}/${name}`)).find(existsSync);
}

export function launch() {
  const executablePath = process.env.CHROMIUM ?? findProgram(PROGRAMS);
  assert(executablePath, "put chromium on the PATH, or set CHROMIUM");
  const disabled = ["gpu", "quic", "background-networking", "component-update", "sync"];
  const args = [...disabled.map((feature) => `--disable-${feature}`), "--font-render-hinting=none"];
  return chromium.launch({ executablePath, args });
}

/** Starts Debian's Firefox, by WebDriver BiDi. Playwright 1.66 sends a command that Firefox 153 lacks, so 1.63 does it. */
export async function launchFirefox() {
  const executablePath = findProgram(["firefox-esr"]);
  assert(executablePath, "put firefox-esr on the PATH");
  const firefoxUserPrefs = {
    "network.dns.disabled": true,
    "network.proxy.type": 0,
    "network.captive-portal-service.enabled": false,
    "network.connectivity-service.enabled": false,
  };

  const { firefox } = await import("playwright-for-firefox");
  const browser = await firefox.launch({ channel: "moz-firefox", executablePath, firefoxUserPrefs });
  return /** @type {import("playwright-core").Browser} */ (/** @type {unknown} */ (browser));
}

/**
 * Opens a tab with its own cookies, until the test ends. Its addresses are relative to the console.
 * @param {{after(cleanup: () => Promise<void>): void}} test @param {import("playwright-core").Browser} browser
 * @param {string} origin @param {import("playwright-core").BrowserContextOptions & {otherOrigin?: string}} options
 */
export async function openTab(test, browser, origin, { otherOrigin, ...options } = {}) {
  const page = await browser.newPage({ baseURL: `${origin}/web/admin/`, viewport: DESKTOP, ...options });
  page.setDefaultTimeout(TIMEOUT_MS);
  /** @type {string[]} */
  const faults = [];
  page.on("pageerror", (error) => faults.push(String(error.stack)));
  page.on("console", (message) => {
    // Chromium logs policy violations as errors, but also each form that is refused or gets no answer.
    const isRefusal = message.text().startsWith("Failed to load") && !/\.(css|js|svg)$/.test(message.location().url);
    if (message.type() === "error" && !isRefusal) faults.push(`${message.location().url}: ${message.text()}`);
  });
  page.on("request", (request) => {
    const url = new URL(request.url());
    if (url.protocol !== "data:" && ![origin, otherOrigin].includes(url.origin)) faults.push(`a request to ${url}`);
  });
  test.after(async () => {
    await page.close();
    assert(faults.length === 0, `broken promise: the browser reported faults:\n${faults.join("\n")}`);
  });
  return page;
}

/** @param {Page} page @param {string} label */
export const field = (page, label) => page.getByLabel(label, { exact: true });
/** @param {Page} page @param {string | RegExp} name */
export const button = (page, name) => page.getByRole("button", { name, exact: true }).first();
/** @param {Page} page @param {string} name */
export const link = (page, name) => page.getByRole("link", { name }).first();

/** Returns the line of a folded section. @param {Page} page @param {string} title */
export const section = (page, title) => page.locator(`.fold > summary:has(b:text-is("${title}"))`);

/** Waits until a page shows the text and has loaded. @param {Page} page @param {string | RegExp} text */
export async function see(page, text) {
  try {
    await page.getByText(text).filter({ visible: true }).first().waitFor();
  } catch (cause) {
    throw new Error(`${page.url()} lacks ${text}:\n${await page.locator("body").innerText()}`, { cause });
  }
  await page.waitForLoadState();
}

/** Opens a page by way of the login form. @param {Page} page @param {string} address */
export async function logIn(page, address, name = "admin") {
  await page.goto(address);
  await field(page, "Name").fill(name);
  await field(page, "Password").fill(PASSWORD);
  await button(page, "Log in").click();
  await page.waitForURL((url) => !url.pathname.endsWith("/login"));
}
