// Fills a cluster with real activity, so that every card of the console has content.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { PASSWORD } from "./cluster.js";
import { until } from "./system.js";

/** @typedef {import("./cluster.js").Cluster} Cluster */

export const MIB = 1 << 20;
const DAY_MS = 86_400_000;

export const HOSTILE = {
  user: `o'neil&"co"<img src=x>`,
  stranger: "<img src=x>\u202etoor",
  file: `<img src=x onerror=alert(1)>"\u001b[31m\u202efdp.${"long".repeat(30)}`,
  client: `<img src=x onerror="alert(1)">`,
};

const USERS = {
  "acme-logistics": { role: "partners", quota_size: 2048 * MIB, max_sessions: 4, email: "edi@acme.example" },
  "audit-external": { expiration_date: Date.now() + 5 * DAY_MS },
  "bank-statements": { role: "finance", quota_size: 10 * MIB },
  "billing-export": { role: "finance", quota_size: 4096 * MIB },
  "customs-broker": { role: "partners", filters: { allowed_ip: ["192.0.2.0/24"] } },
  "lab-results": { role: "partners", quota_files: 1000 },
  "media-archive": {},
  "nightly-backup": { quota_size: 51_200 * MIB },
  "old-supplier": { role: "partners" },
  "print-shop": { role: "partners", quota_size: 16 * MIB },
  "trial-account": { expiration_date: Date.now() - 30 * DAY_MS },
};

/**
 * Logs an admin in, and returns a function that calls REST as that admin.
 * @param {Cluster} cluster
 * @param {string} name
 */
async function restAs(cluster, name) {
  let authorization = `Basic ${btoa(`${name}:${PASSWORD}`)}`;
  /** @param {string} method @param {string} path @param {object} [body] */
  const call = async (method, path, body) => {
    const headers = { authorization, "content-type": "application/json" };
    const answer = await fetch(`${cluster.nodes[0].origin}/api/v2/${path}`, {
      method,
      headers,
      body: JSON.stringify(body),
    });
    if (!answer.ok) assert.fail(`${method} ${path}: ${await answer.text()}`);
    return answer.json();
  };
  authorization = `Bearer ${(await call("GET", "token")).access_token}`;
  return call;
}

/** @param {Awaited<ReturnType<typeof restAs>>} call @param {string} user @param {object} fields */
async function change(call, user, fields) {
  await call("PUT", `users/${user}`, { ...(await call("GET", `users/${user}`)), ...fields });
}

/** Adds admins and users, transfers files, changes users, and gets logins refused. @param {Cluster} cluster */
export async function addOrdinaryDay(cluster) {
  await cluster.addAdmin();
  await cluster.addAdmin(
    "helpdesk",
    ["view_users", "edit_users", "view_conns"].map((name) => `--permission=${name}`),
  );
  const [admin, helpdesk] = await Promise.all(["admin", "helpdesk"].map((name) => restAs(cluster, name)));
  for (const name of ["partners", "finance"]) await admin("POST", "roles", { name });
  const common = { status: 1, public_keys: [cluster.publicKey], permissions: { "/": ["*"] } };
  for (const [username, own] of Object.entries(USERS)) await admin("POST", "users", { ...common, username, ...own });
  await transferFiles(cluster);
  const permissions = { "/": ["list"], "/in": ["list", "upload", "overwrite"], "/out": ["list", "download", "delete"] };
  await change(admin, "acme-logistics", { permissions, password: PASSWORD });
  await change(helpdesk, "lab-results", { max_sessions: 3 });
  await change(admin, "old-supplier", { status: 0 });
  await change(helpdesk, "acme-logistics", { quota_size: 5120 * MIB });
  await assert.rejects(cluster.sftp("acme-logistics", [`put ${cluster.file(900)} /out/returns.csv`]).finish());
  const refused = ["customs-broker", "customs-broker", "old-supplier", "root", "test"];
  await Promise.all(refused.map((user, node) => assert.rejects(cluster.sftp(user, [], { node }).finish())));
}

/** @param {Cluster} cluster */
function transferFiles(cluster) {
  /** @param {number} bytes @param {string} path */
  const put = (bytes, path) => `put ${cluster.file(bytes)} ${path}`;
  const orders = [1, 2, 3, 4, 5].map((number) => put(number * 41_000, `/in/orders-${number}.csv`));
  const visits = {
    "acme-logistics": [
      "mkdir in",
      "mkdir out",
      ...orders,
      put(MIB, "/out/rates.xml"),
      `get /out/rates.xml ${cluster.folder}`,
    ],
    "bank-statements": [put(9.5 * MIB, "statements.zip"), `-${put(MIB, "corrections.zip")}`],
    "lab-results": [put(70_000, "batch.tmp"), "rename batch.tmp batch.hl7"],
    "media-archive": [put(32 * MIB, "catalogue.mov")],
    "print-shop": [put(6 * MIB, "brochure.pdf")],
  };
  return Promise.all(
    Object.entries(visits).map(([user, commands], node) => cluster.sftp(user, commands, { node }).finish()),
  );
}

/** Adds shared folders, groups with members, and list entries to an ordinary day. @param {Cluster} cluster */
export async function addSharing(cluster) {
  const admin = await restAs(cluster, "admin");
  for (const name of ["price-lists", "returns"]) {
    const mapped_path = `${cluster.folder}/files/shared/${name}`;
    await admin("POST", "folders", { name, mapped_path, quota_size: 10 * MIB, quota_files: 500 });
  }
  const filters = {
    denied_ip: ["198.51.100.0/24"],
    file_patterns: [{ path: "/in", allowed_patterns: ["*.csv", "*.xml"] }],
    retention: [{ path: "/in", retention: 720 }],
  };
  const permissions = { "/in": ["list", "upload"] };
  await admin("POST", "groups", {
    name: "retailers",
    description: "Shops that order by file",
    user_settings: { quota_size: 500 * MIB, max_sessions: 2, total_data_transfer: 2048, permissions, filters },
    virtual_folders: [{ name: "price-lists", virtual_path: "/prices", read_only: true }],
  });
  const steps = { names: ["*.xml"], move_to: "folder:returns/%username%" };
  await admin("POST", "automations", { name: "orders", on: "arrival", groups: ["retailers"], ...steps });
  await admin("POST", "groups", { name: HOSTILE.user, description: HOSTILE.client });
  await admin("POST", "users", {
    username: "corner-shop",
    public_keys: [cluster.publicKey],
    permissions: { "/": ["list", "download"] },
    groups: [{ name: "retailers", type: 1 }],
    virtual_folders: [{ name: "returns", virtual_path: "/returns" }],
    filters: { access_time: [1, 2, 3, 4, 5].map((day_of_week) => ({ day_of_week, from: "08:00", to: "18:00" })) },
  });
  await change(admin, "billing-export", { virtual_folders: [{ name: "price-lists", virtual_path: "/publish" }] });
  await cluster.sftp("billing-export", [`put ${cluster.file(3 * MIB)} /publish/spring.pdf`]).finish();
  await admin("POST", "iplists/2", { ipornet: "203.0.113.0/24", mode: 2, description: "Port scans" });
  await admin("POST", "iplists/2", { ipornet: "203.0.113.7", mode: 1, protocols: 1, description: HOSTILE.client });
}

/** Starts slow transfers that outlast a test, and an idle session. @param {Cluster} cluster */
export async function startTransfers(cluster) {
  const transfers = [
    ["acme-logistics", "--upload-bandwidth=240", `put ${cluster.file(256 * MIB)} /in/manifests.tar`],
    ["nightly-backup", "--upload-bandwidth=400", `put ${cluster.file(256 * MIB)} database.dump`],
    ["media-archive", "--download-bandwidth=100", `get catalogue.mov ${cluster.folder}`],
  ];
  for (const [node, [user, limit, command]] of transfers.entries()) {
    await cluster.command(["user", "update", user, limit]);
    cluster.sftp(user, [command], { node });
  }
  cluster.sftp("acme-logistics", [], { node: 1 });
}

/** The settings that `addTrouble` needs: a hook that fails, and bans for all addresses but one. */
export const TROUBLE_SETTINGS = `actions = { execute_on = ["rename"], hook = "/bin/false" }
  sftp.penalties = { exempt = ["127.0.0.1"], auth_failed_seconds = 600, no_auth_seconds = 600 }`;

/** Adds background work, FTPS logins, a banned address and hostile names to an ordinary day. @param {Cluster} cluster */
export async function addTrouble(cluster) {
  await cluster.command(["api-key", "add", "provisioning", "--admin", "helpdesk"]);
  await cluster.command(["quota", "scan", "bank-statements"]);
  await cluster.command([
    "move",
    "start",
    "print-shop",
    `--home-dir=${cluster.folder}/archive/print-shop`,
    "--bandwidth=16",
  ]);
  await cluster.addUser(HOSTILE.user, ["--upload-bandwidth=64", `--description=${HOSTILE.client}`]);
  cluster.sftp(
    HOSTILE.user,
    [10, 256 * MIB].map((bytes) => `put ${cluster.file(bytes)} '${HOSTILE.file}'`),
  );
  await assert.rejects(cluster.sftp(HOSTILE.stranger, [], { from: "127.0.0.66" }).finish());
  await cluster.ftps("acme-logistics", cluster.file(900), "/in/scan.pdf").finish();
  await assert.rejects(cluster.ftps("lab-results", cluster.file(900), "/scan.pdf").finish());
  await offerHostileAlgorithms(cluster);
  await interruptUpload(cluster);
}

/**
 * Connects with markup as the client's version and as its algorithms (RFC 4253, section 7.1).
 * @param {Cluster} cluster
 */
async function offerHostileAlgorithms(cluster) {
  /** @param {string} text */
  const withLength = (text) => `\0\0${String.fromCharCode(text.length >> 8, text.length & 255)}${text}`;
  const offer = `\x14${"\0".repeat(16)}${withLength(HOSTILE.client).repeat(10)}${"\0".repeat(5)}`;
  const padding = 16 - ((offer.length + 5) % 8);
  const packet = withLength(String.fromCharCode(padding) + offer + "\0".repeat(padding));
  const socket = connect(cluster.nodes[0].sftp, "127.0.0.1").resume();
  socket.write(`SSH-2.0-${HOSTILE.client}\r\n${packet}`, "latin1");
  await once(socket, "close");
}

/** @param {Cluster} cluster */
async function interruptUpload(cluster) {
  await cluster.command(["user", "update", "billing-export", "--upload-bandwidth=4000", "--upload-mode=resumable"]);
  const client = cluster.sftp("billing-export", [`put ${cluster.file(256 * MIB)} invoices.zip`]);
  await until("the upload runs", async () =>
    /MiB/.test(await cluster.command(["session", "list", "--user=billing-export"])),
  );
  await client.kill();
}
