// A tour of every page on a busy cluster, with axe-core and screenshots.
// This file takes longest, so its name sorts first: the others then run beside it.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import {
  addOrdinaryDay,
  addSharing,
  addTrouble,
  HOSTILE,
  startTransfers,
  TROUBLE_SETTINGS,
} from "./support/activity.js";
import { audit } from "./support/audit.js";
import { button, field, launch, logIn, openTab, section, see } from "./support/browser.js";
import { Cluster } from "./support/cluster.js";

/** Each page's name in the reports, its address, and texts that it must show. */
const PAGES = [
  ["users", "users", "bank-statements", HOSTILE.user],
  ["user", "user?name=acme-logistics", "manifests.tar", "returns.csv", "over FTP", "FTPS with explicit TLS"],
  ["user-hostile", `user?name=${encodeURIComponent(HOSTILE.user)}`, "<img src=x onerror=alert(1)>"],
  ["user-new", "user/new"],
  ["user-edit", "user/edit?name=corner-shop"],
  ["user-member", "user?name=corner-shop", "/prices from retailers", "mon-fri"],
  ["user-sheet", "user/sheet?name=acme-logistics", "SHA256:"],
  ["groups", "groups", "retailers", HOSTILE.user],
  ["group", "group?name=retailers", "corner-shop", "after 30 days"],
  ["group-new", "group/new"],
  ["group-edit", "group/edit?name=retailers"],
  ["folders", "folders", "3 MiB of 10 MiB"],
  ["folder", "folder?name=price-lists", "retailers", "billing-export"],
  ["folder-new", "folder/new"],
  ["folder-edit", "folder/edit?name=price-lists"],
  ["automations", "automations", "orders", "move to folder:returns/%username%"],
  ["automation", "automation?name=orders&test=yes", "would have fired", "*.xml"],
  ["automation-trigger", "automation/edit", "A file does not come"],
  ["automation-new", "automation/edit?on=missing", "Due times"],
  ["automation-edit", "automation/edit?name=orders"],
  ["ban-new", "logins/ban"],
  ["user-access", "user/access?name=customs-broker&address=198.51.100.7", "Refused"],
  ["search", "search?q=acme", "acme-logistics"],
  ["sessions", "sessions", "database.dump", HOSTILE.user],
  ["logins", "logins", "customs-broker", "127.0.0.66", "203.0.113.0/24", "by password over FTP"],
  ["directories", "directories", "No directory"],
  ["logins-address", "logins?address=127.0.0.1", HOSTILE.client],
  ["history", "history", "helpdesk"],
  ["history-file", "history/file?user=lab-results&path=/batch.hl7", "batch.tmp"],
  ["history-link", "history/link", "Paste a link"],
  ["history-user", "history/user?user=acme-logistics&time=now", "5 GiB"],
  ["history-totals", "history/totals", "media-archive"],
  ["background", "background", "print-shop", "lab-results", "invoices.zip"],
  ["move", "background/move?name=lab-results"],
  ["cluster", "cluster", "node3", "SHA256:", "FTPS"],
  ["admins", "admins", "helpdesk", "provisioning"],
  ["admin-new", "admins/new"],
  ["admin-edit", "admins/edit?name=helpdesk"],
  ["role-new", "admins/role/new"],
  ["role-edit", "admins/role/edit?name=partners"],
  ["token-new", "admins/token/new"],
  ["key-new", "admins/key/new"],
  ["account", "account"],
  ["account-totp", "account/totp"],
  ["admin-totp", "admins/totp?name=helpdesk"],
  ["user-password", "user/password?name=acme-logistics"],
  ["user-setup", "user/setup?name=acme-logistics"],
  ["user-totp", "user/totp?name=acme-logistics"],
  ["authorities", "logins/authorities"],
  ["maintenance", "maintenance"],
  ["overview", "../admin", "Serving", "customs-broker", "bank-statements", "audit-external", "database.dump"],
];

const cluster = new Cluster("pages");
const browser = await launch();
before(() => cluster.start(3, TROUBLE_SETTINGS));
after(() => Promise.all([browser.close(), cluster.stop()]));

test("every page is accessible, fits a phone and shows hostile names as text", async (t) => {
  const page = await openTab(t, browser, cluster.nodes[0].origin);
  await page.goto("/");
  await t.test("first-run", () => audit(page, "first-run"));
  await addOrdinaryDay(cluster);
  await addSharing(cluster);
  await Promise.all([startTransfers(cluster), addTrouble(cluster)]);
  await page.reload();
  await t.test("login", () => audit(page, "login"));
  await logIn(page, "/");

  const [linked, visited] = [new Set(), new Set(["/web/admin/users/export"])];
  for (const [name, address, ...texts] of PAGES) {
    await t.test(name, async () => {
      assert.equal((await page.goto(address))?.status(), 200);
      visited.add(new URL(page.url()).pathname);
      for (const path of await page.$$eval("a", (links) => links.map((link) => link.pathname))) linked.add(path);
      await audit(page, name);
      const shown = (await page.locator("main").textContent()) ?? "";
      for (const text of texts) assert(shown.includes(text), `${name} lacks ${text}`);
      assert.doesNotMatch(shown, /could not be read/);
    });
  }
  assert.equal([...linked].filter((path) => !visited.has(path)).join(" "), "", "the tour lacks a linked page");
});

test("a question, its error, and the list of shortcuts are accessible", async (t) => {
  const page = await openTab(t, browser, cluster.nodes[0].origin);
  await logIn(page, "user?name=acme-logistics");
  await page.getByText("More", { exact: true }).click();
  await button(page, "Delete…").click();
  await field(page, "Type acme-logistics to confirm").fill("acme");
  await page.keyboard.press("Enter");
  await see(page, "acme-logistics exactly");
  await audit(page, "question");
  await page.locator("#account > summary").click();
  await button(page, "Keyboard shortcuts").click();
  await see(page, "Use these shortcuts");
  await audit(page, "shortcuts");
});

test("a mount that is added in the form works over SFTP", async (t) => {
  const page = await openTab(t, browser, cluster.nodes[0].origin);
  await logIn(page, "user/edit?name=audit-external");
  await section(page, "Mounted folders").click();
  await button(page, "Add a mount").click();
  await field(page, "Folder, mount 2").and(page.locator(":focus")).selectOption("price-lists");
  await field(page, "Access, mount 2").selectOption("Read only");
  await field(page, "Appears at, mount 2").fill("/prices");
  await page.keyboard.press("Enter");
  await see(page, "audit-external can reach all files in");
  await button(page, "Save").click();
  await see(page, "audit-external is saved");
  assert.match(await cluster.sftp("audit-external", ["ls /prices"]).finish(), /spring\.pdf/);
  await assert.rejects(cluster.sftp("audit-external", ["rm /prices/spring.pdf"]).finish(), /Permission denied/);
});

test("an unfolded form, its conflict and its question are accessible", async (t) => {
  const page = await openTab(t, browser, cluster.nodes[0].origin);
  await logIn(page, "user/edit?name=corner-shop");
  for (const line of await page.locator(".fold > summary").all()) await line.click();
  await field(page, "Allowed in folder 1").selectOption("Custom…");
  await field(page, "Upload in folder 1").check();
  await field(page, "Denied addresses").fill("192.0.2.1");
  await audit(page, "user-edit-unfolded");
  await cluster.command(["user", "update", "corner-shop", "--denied-ip=192.0.2.2"]);
  await button(page, "Save changes").click();
  await see(page, "Both changes");
  await audit(page, "conflict");
  await button(page, "Save changes").click();
  await see(page, "access gets wider: / now allows upload");
  await audit(page, "preview");
  await button(page, "Save").click();
  await see(page, "corner-shop is saved");
  assert.match(await cluster.command(["user", "show", "corner-shop"]), /192\.0\.2\.1.*192\.0\.2\.2/s);
});

test("the login and the overview together load less than 100 KB", async (t) => {
  const page = await openTab(t, browser, cluster.nodes[0].origin);
  const network = await page.context().newCDPSession(page);
  let bytes = 0;
  network.on("Network.loadingFinished", (response) => (bytes += response.encodedDataLength));
  await network.send("Network.enable");
  await logIn(page, "/");
  await see(page, "Live through");
  t.diagnostic(`${bytes} bytes`);
  assert(bytes > 10_000 && bytes < 100_000, `${bytes} bytes`);
});
