// Checks a page's accessibility and layout, and saves its screenshots.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { DESKTOP } from "./browser.js";
import { REPORTS } from "./system.js";

const AXE = readFileSync(new URL(import.meta.resolve("axe-core/axe.min.js")), "utf8");
const WCAG_22_AA = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"];
const LOOKS = /** @type {const} */ ([
  ["dark", { width: 320, height: 640 }],
  ["light", DESKTOP],
]);

/**
 * Checks the page as it stands, dark on a phone and light on a desktop.
 * @param {import("./browser.js").Page} page
 * @param {string} name
 */
export async function audit(page, name) {
  const devTools = await page.context().newCDPSession(page);
  await devTools.send("Runtime.evaluate", { expression: AXE });
  await devTools.detach();
  // A pressed pointer holds live updates back, which would replace elements during the check.
  await page.dispatchEvent("body", "pointerdown");
  const faults = await page.evaluate(findUnescapedText);
  for (const [colorScheme, viewport] of LOOKS) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(viewport);
    await page.evaluate(() => scrollTo(0, 0));
    await page.screenshot({ path: `${REPORTS}/${name}-${colorScheme}.png`, fullPage: true, caret: "initial" });
    faults.push(...(await page.evaluate(findViolations, WCAG_22_AA)).map((fault) => `${colorScheme}: ${fault}`));
  }
  await page.dispatchEvent("body", "pointerup");
  if (faults.length > 0) assert.fail(`${name}:\n${faults.join("\n")}`);
}

/** Finds the markup and the direction characters of the hostile names. It runs in the browser. */
function findUnescapedText() {
  const elements = Array.from(document.querySelectorAll("img:not(.brand > img)"), (element) => element.outerHTML);
  const lines = `${document.title}\n${document.body.textContent}`.match(/.*\u202e.*/g) ?? [];
  return [...elements, ...lines].map((text) => `not escaped: ${text}`);
}

/** Finds violations of axe-core's rules, and sideways scrolling. It runs in the browser. @param {string[]} runOnly */
async function findViolations(runOnly) {
  /** @type {typeof import("axe-core")} */
  const axe = Reflect.get(window, "axe");
  const { violations } = await axe.run({ runOnly, resultTypes: ["violations"], preload: false });
  const faults = violations.map(
    ({ id, nodes }) => `${id} (${nodes.length}) at ${nodes[0].html} ${nodes[0].failureSummary}`,
  );
  const { scrollWidth, clientWidth } = document.documentElement;
  return scrollWidth > clientWidth ? [...faults, `the page scrolls sideways, to ${scrollWidth} px`] : faults;
}
