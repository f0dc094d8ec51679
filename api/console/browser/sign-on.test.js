// Sign-on to the console and the portal through a real provider, with three nodes behind HAProxy and TLS.

import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { audit } from "./support/audit.js";
import { BALANCER_SETTINGS, Balancer, PORTAL_SETTINGS } from "./support/balancer.js";
import { button, field, launch, link, openTab, see } from "./support/browser.js";
import { Cluster } from "./support/cluster.js";
import { file } from "./support/portal.js";
import { CLIENT_ID, CLIENT_SECRET, logInAtProvider, startProvider } from "./support/providers.js";

/** @typedef {import("./support/browser.js").Page} Page */

const cluster = new Cluster("sign-on");
const balancer = new Balancer();
const browser = await launch();
let issuer = "";

before(async () => {
  await balancer.reserveAddresses();
  const callbacks = [balancer.origin, balancer.portal].map((site) => `${site}/web/oidc/redirect`);
  issuer = await startProvider(cluster.folder, callbacks);
  writeFileSync(`${cluster.folder}/secret`, CLIENT_SECRET, { mode: 0o600 });

  const client = `issuer = "${issuer}", client_id = "${CLIENT_ID}", client_secret_file = "FOLDER/secret"`;
  const keys = `${client}, name_claim = "preferred_username"`;
  const settings = `${BALANCER_SETTINGS}
    admin.public_url = "${balancer.origin}"
    admin.sign_on = { ${keys}, admins = [{ claim = "groups", value = "desk", admin = "helpdesk" }] }
    ${PORTAL_SETTINGS}
    portal.public_url = "${balancer.portal}"
    portal.sign_on = { ${keys} }`;
  await cluster.start(3, settings);

  await cluster.command(["admin", "add", "helpdesk", "--no-password", "--permission", "*"]);
  await cluster.command(["user", "add", "acme", "--portal", "all", "--sign-on", "Bob"]);
  await balancer.start(cluster);
});
after(() => Promise.all([browser.close(), cluster.stop()]));

/**
 * Opens a page in a new browser, and signs on for it.
 * @param {import("node:test").TestContext} t @param {string} address @param {string} name
 */
async function signOn(t, address, name) {
  const options = { ignoreHTTPSErrors: true, otherOrigin: new URL(issuer).origin };
  const page = await openTab(t, browser, new URL(address).origin, options);
  await page.goto(address);
  await link(page, "Use single sign-on").click();
  await page.locator("#username").waitFor();

  // The console's callback then goes to the next node.
  balancer.disconnect();
  await logInAtProvider(page, name);
  return page;
}

/** Drops the login's cookie, as the browser does at the end of its lifetime. @param {Page} page */
async function expire(page) {
  const cookies = await page.context().cookies(page.url());
  const [login] = cookies.filter((cookie) => Math.abs(cookie.expires - Date.now() / 1000 - 3600) < 600);
  await page.context().clearCookies({ name: login.name });
}

/** Follows a link to a new tab, which passes through the provider by itself. @param {Page} page @param {string} name */
async function logInBeside(page, name) {
  const [other] = await Promise.all([page.context().waitForEvent("page"), link(page, name).click()]);
  await other.locator(".bar summary, #account").first().waitFor();
  await other.close();
}

/** The first press only brings the form back, with the token of the new login. @param {Page} page */
async function sendAgain(page) {
  const token = page.locator('main [name="csrf"]');
  const old = await token.inputValue();

  await button(page, "Send again").click();
  await page.locator(`main [name="csrf"]:not([value="${old}"])`).waitFor({ state: "attached" });
  await button(page, "Send again").click();
}

test("the command's check passes, and prints both redirect URIs", async () => {
  const said = await cluster.command(["sign-on", "check", "--config", `${cluster.folder}/node1.toml`]);
  for (const site of [balancer.origin, balancer.portal]) assert(said.includes(`${site}/web/oidc/redirect`), said);
});

test("a member of the group becomes the admin, binds a user, and is named in the history", async (t) => {
  await cluster.addUser("globex", ["--portal", "all"]);
  const page = await signOn(t, `${balancer.origin}/web/admin/user?name=globex`, "ann");
  await see(page, "Nobody can sign on as this user");

  await link(page, "Edit sign-on").click();
  await field(page, "Name at the identity provider").fill("<carol>");
  await button(page, "Bind").click();
  await see(page, "Nobody has signed on yet");
  await audit(page, "user-bound");

  assert.match(await cluster.command(["user", "history", "globex"]), /helpdesk \(ann\)/);
  await link(page, "Edit sign-on").click();
  await audit(page, "user-binding");
});

test("a person without the group or a binding is told why", async (t) => {
  const consolePage = await signOn(t, `${balancer.origin}/web/admin/users`, "bob");
  await see(consolePage, "groups");
  await audit(consolePage, "sign-on-refused");

  const portalPage = await signOn(t, `${balancer.portal}/`, "ann");
  await see(portalPage, "ann");
  assert.equal(new URL(portalPage.url()).pathname, "/web/oidc/redirect");
  await audit(portalPage, "portal-sign-on-refused");

  await link(portalPage, "Sign on with another account").click();
  await portalPage.locator("#password").waitFor();
  assert.equal(new URL(portalPage.url()).origin, new URL(issuer).origin);
});

test("after its login's end, a page passes through the provider, but not after a logout", async (t) => {
  const page = await signOn(t, `${balancer.portal}/`, "bob");
  await see(page, "0 files");

  await expire(page);
  await page.goto(`${balancer.portal}/account`);
  await page.waitForURL(`${balancer.portal}/account`);

  await page.locator(".bar summary").click();
  await button(page, "Log out").click();
  await see(page, "Use single sign-on");
  const response = await page.goto(`${balancer.portal}/account`);
  assert.equal(response?.headers().refresh, undefined);
});

test("a page of the console keeps its form beyond its login", async (t) => {
  const page = await signOn(t, `${balancer.origin}/web/admin/user/new`, "ann");
  await field(page, "Name").fill("initech");
  await field(page, "Password").fill("typed only once");

  await cluster.command(["sign-on", "tokens", "ann", "--revoke"]);
  await button(page, "Create user").click();
  await see(page, "This form's login has ended");
  await logInBeside(page, "Log in, in a new tab");

  await sendAgain(page);
  await see(page, "initech is created");
});

test("a live page of the console passes through the provider by itself", async (t) => {
  const page = await signOn(t, `${balancer.origin}/web/admin/sessions`, "ann");
  await see(page, "Live through");

  const callback = page.waitForRequest(/oidc.redirect/);
  await cluster.command(["sign-on", "tokens", "ann", "--revoke"]);

  await callback;
  await see(page, "Live through");
  assert.equal(new URL(page.url()).pathname, "/web/admin/sessions");
});

test("a page of the portal keeps its queue beyond its login", async (t) => {
  const page = await signOn(t, `${balancer.portal}/`, "bob");
  await see(page, "0 files");

  await expire(page);
  await page.setInputFiles("#chosen", [file("a"), file("b")]);
  await see(page, "0 of 2 stored");
  await logInBeside(page, "Log in");
  await button(page, "Try all again").click();

  await see(page, "2 of 2 stored");
  assert.equal(readFileSync(`${cluster.folder}/files/acme/b`, "utf8"), "b");
});

test("a page of the portal keeps its form beyond its login", async (t) => {
  const page = await signOn(t, `${balancer.portal}/`, "bob");
  await page.getByText("New folder").first().click();
  await page.locator('[name="name"]:visible').fill("reports");

  await expire(page);
  await page.keyboard.press("Enter");
  await see(page, "This form's login has ended");
  await audit(page, "portal-login-ended");
  await logInBeside(page, "Log in, in a new tab");

  await sendAgain(page);
  await see(page, "The folder is made");
  assert(existsSync(`${cluster.folder}/files/acme/reports`));
});
