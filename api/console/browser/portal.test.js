// The portal's pages in Chromium, through HAProxy and TLS.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { audit } from "./support/audit.js";
import { button, field, launch, link, logIn, openTab, see } from "./support/browser.js";
import { PASSWORD } from "./support/cluster.js";
import { file, seeChecksum, startPortal } from "./support/portal.js";

const browser = await launch();
const { cluster, balancer, newTab, enter } = startPortal("portal", browser);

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
  await seeChecksum(guest, Buffer.from("delivery-note-17.pdf"));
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
  const [zip] = await Promise.all([guest.waitForEvent("download"), link(guest, "Download the folder as ZIP").click()]);
  assert.match(execFileSync("unzip", ["-t", await zip.path()], { encoding: "utf8" }), /orders-0412.csv +OK/);
  await link(guest, "invoices").click();
  await see(guest, "0 files");
  await audit(guest, "portal-guest-subfolder");

  const forms = ["password", "add-key", "codes"].map((form) => `/account?do=${form}`);
  for (const path of ["/receipts", "/links", "/account", ...forms, "/browse/in?do=rename", "/browse/none"]) {
    await page.goto(path);
    await audit(page, `portal${path.replace(/\W+/g, "-")}`);
  }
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

test("the console's search bar finds why a link fails, and no address gets the secret", async (t) => {
  const [page, guest] = [await newTab(t), await newTab(t)];
  const folder = await enter(page, "seller");
  writeFileSync(`${folder}/offer.pdf`, "first");
  await page.goto("/share/in/offer.pdf?kind=file");
  await field(page, "Label").fill("Offer for Acme");
  await button(page, "Create the link").click();
  const address = await page.locator("#address").innerText();
  writeFileSync(`${folder}/offer.pdf`, "the second");
  await guest.goto(address);
  await see(guest, "This link does not work");

  await cluster.addAdmin();
  const desk = await openTab(t, browser, balancer.origin, { ignoreHTTPSErrors: true });
  await logIn(desk, "users");
  /** @type {string[]} */
  const requested = [];
  desk.on("request", (request) => requested.push(request.url()));
  await field(desk, "Search").fill(address);
  await desk.keyboard.press("Enter");

  await see(desk, "Its file was replaced or changed.");
  await audit(desk, "history-link-refused");
  assert(!requested.join(" ").includes(address.slice(-26)));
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
