// A portal with an operator's brand, whose folder an automation collects.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { audit } from "./support/audit.js";
import { button, launch, link, logIn, openTab, see } from "./support/browser.js";
import { file, startPortal } from "./support/portal.js";

const CONTACT = "Forgot your password? Write to edi@example.com, or call +49 30 5550100.";
const LOGO = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 120 32">
  <circle cx="16" cy="16" r="14" fill="#ffd400"/><text x="38" y="24" font-size="22" font-weight="bold">ACME</text>
  <script>document.documentElement.id = "has-run"</script>
</svg>`;
const LONG_NAME = "Lieferschein-Nordlager-2027-01-04-0017.pdf";

const browser = await launch();
const { cluster, balancer, newTab, enter } = startPortal("office", browser, (folder) => {
  writeFileSync(`${folder}/logo.svg`, LOGO);
  // No text is readable on or in this yellow as it is.
  return `portal.logo_file = "${folder}/logo.svg"\nportal.accent_color = "#ffd400"\nportal.contact = "${CONTACT}"`;
});

test("the logo shows, and runs no script in a tab of its own", async (t) => {
  const page = await newTab(t);
  await page.goto("/login");
  await see(page, CONTACT);
  await audit(page, "office-login");
  assert(await page.locator(".brand img").evaluate((image) => Reflect.get(image, "naturalWidth") > 0));

  // The browser reports the stopped script as a fault, so this tab is not watched.
  const tab = await browser.newPage({ ignoreHTTPSErrors: true });
  await tab.goto(`${balancer.portal}/assets/logo`);
  assert.equal(await tab.locator("svg").getAttribute("id"), null);
  await tab.close();
});

test("a guest reads a long name on one line", async (t) => {
  const [page, guest] = [await newTab(t), await newTab(t)];
  writeFileSync(`${await enter(page, "sender")}/${LONG_NAME}`, "x");
  await page.goto("/share/in?kind=folder");
  await button(page, "Create the link").click();

  await guest.goto(await page.locator("#address").innerText());
  await see(guest, CONTACT);
  await audit(guest, "office-guest-folder");
  assert.equal(await guest.getByText(LONG_NAME).evaluate((name) => name.getBoundingClientRect().height), 20);
});

test("a collected order leaves the list by itself, and reads as delivered", async (t) => {
  const page = await newTab(t);
  await enter(page, "acme");
  await cluster.command(["folder", "add", "inbox", "--mapped-path", `${cluster.folder}/files/inbox`]);
  const options = "--on arrival --user acme --path /in --copy-to /sent --move-to folder:inbox --after 1h".split(" ");
  await cluster.command(["automation", "add", "orders", ...options]);
  await cluster.addAdmin();
  const desk = await openTab(t, browser, balancer.origin, { ignoreHTTPSErrors: true });

  await page.setInputFiles("#chosen", [file(LONG_NAME)]);
  await see(page, "1 folder, 1 file");
  await see(page, "Files are collected from this folder.");
  await audit(page, "office-collected");
  await logIn(desk, "automation?name=orders");
  await see(desk, LONG_NAME);
  await audit(desk, "office-waiting");

  await cluster.command(["automation", "update", "orders", "--after", "0s"]);
  await see(page, "1 folder, 0 files");
  await see(page, "1 of 1 stored");
  await desk.goto("user?name=acme");
  await see(desk, "and moved it to");
  await audit(desk, "office-timeline");
  await link(page, "receipts").click();
  await see(page, "Delivered");
  await audit(page, "office-receipts");
});
