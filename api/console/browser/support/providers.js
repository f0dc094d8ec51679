// Real OpenID providers on loopback: `oidc-provider`, or Keycloak if KEYCLOAK names its folder.

import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { PASSWORD } from "./cluster.js";
import { Child, freePort, listen, until } from "./system.js";

export const CLIENT_ID = "flotilla";
export const CLIENT_SECRET = "a secret: with+signs";
/** The groups of each person. @type {Record<string, string[]>} */
const PEOPLE = { ann: ["desk"], bob: ["sales"] };
/** For a browser, this is another site than 127.0.0.1. So the tests show which cookies come back from a provider. */
const HOST = "localhost";
const KEYCLOAK_START_MS = 300_000;

/** Starts a provider, and returns its issuer. @param {string} folder @param {string[]} redirectUris */
export function startProvider(folder, redirectUris) {
  const keycloak = process.env.KEYCLOAK;
  return keycloak ? startKeycloak(keycloak, `${folder}/keycloak`, redirectUris) : startOidcProvider(redirectUris);
}

/** Fills in the provider's form. @param {import("./browser.js").Page} page @param {string} name */
export async function logInAtProvider(page, name) {
  await page.locator("#username").fill(name);
  await page.locator("#password").fill(PASSWORD);
  await page.locator("#kc-login").click();
  await page.waitForURL((url) => url.hostname !== HOST);
}

/** The groups come only from UserInfo here, whereas Keycloak puts them into the ID token. @param {string[]} redirectUris */
async function startOidcProvider(redirectUris) {
  const server = createServer();
  const issuer = `http://${HOST}:${await listen(server)}`;

  const { default: Provider } = await import("oidc-provider");
  const provider = new Provider(issuer, {
    clients: [{ client_id: CLIENT_ID, client_secret: CLIENT_SECRET, redirect_uris: redirectUris }],
    claims: { profile: ["preferred_username", "groups"] },
    pkce: { required: () => true },
    // Its own pages load a font from the internet.
    features: { devInteractions: { enabled: false } },
    findAccount: (_, name) => ({
      accountId: name,
      claims: () => ({ sub: name, preferred_username: name, groups: PEOPLE[name] }),
    }),
  });

  const serve = provider.callback();
  server.on("request", (request, response) => {
    if (request.url?.startsWith("/interaction/")) interact(provider, request, response);
    else serve(request, response);
  });
  return issuer;
}

/**
 * Shows a form with the ids of Keycloak's, and logs its person in.
 * @param {import("oidc-provider").default} provider
 * @param {import("node:http").IncomingMessage} request @param {import("node:http").ServerResponse} response
 */
async function interact(provider, request, response) {
  if (request.method === "GET") {
    const form = '<form method="post"><input id="username" name="name"><input id="password"><button id="kc-login">Go';
    response.setHeader("content-type", "text/html").end(form);
    return;
  }

  const accountId = new URLSearchParams(await text(request)).get("name") ?? "";
  const grant = new provider.Grant({ accountId, clientId: CLIENT_ID });
  grant.addOIDCScope("openid profile email");
  await provider.interactionFinished(request, response, {
    login: { accountId },
    consent: { grantId: await grant.save() },
  });
}

/** @param {string} installed @param {string} folder @param {string[]} redirectUris */
async function startKeycloak(installed, folder, redirectUris) {
  cpSync(installed, folder, { recursive: true });
  mkdirSync(`${folder}/data/import`, { recursive: true });
  writeFileSync(`${folder}/data/import/corp.json`, JSON.stringify(realm(redirectUris)));

  const port = await freePort();
  const issuer = `http://${HOST}:${port}/realms/corp`;
  new Child(`${folder}/bin/kc.sh`, ["start-dev", "--import-realm", "--http-host=127.0.0.1", `--http-port=${port}`]);
  await until("Keycloak answers", async () => (await fetch(issuer)).ok, KEYCLOAK_START_MS);
  return issuer;
}

/** Returns a realm with the client that docs/sign-on.md describes. @param {string[]} redirectUris */
function realm(redirectUris) {
  const mapper = {
    name: "groups",
    protocol: "openid-connect",
    protocolMapper: "oidc-group-membership-mapper",
    config: { "claim.name": "groups", "full.path": "false", "id.token.claim": "true" },
  };
  const users = Object.entries(PEOPLE).map(([username, groups]) => ({
    username,
    groups,
    enabled: true,
    email: `${username}@example.com`,
    firstName: username,
    lastName: username,
    credentials: [{ type: "password", value: PASSWORD }],
  }));

  return {
    realm: "corp",
    enabled: true,
    groups: [{ name: "desk" }, { name: "sales" }],
    clients: [{ clientId: CLIENT_ID, secret: CLIENT_SECRET, redirectUris, protocolMappers: [mapper] }],
    users,
  };
}
