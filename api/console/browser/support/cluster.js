// A cluster of real processes on loopback, made by `init` and `join`. It starts without users and admins.

import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { Child, freePort, killChildren, REPORTS, ROOT, until } from "./system.js";

const BINARY = process.env.FLOTILLA ?? `${ROOT}/target/debug/flotilla`;
/** The address of FTPS. Each node reuses two of its port numbers there. */
const FTP_HOST = "127.0.0.21";
export const PASSWORD = "a password for tests";

/** @typedef {{name: string, admin: number, sftp: number, health: number, origin: string, child: Child}} Node */

export class Cluster {
  /** @type {Node[]} */
  nodes = [];
  folder = mkdtempSync(`${tmpdir()}/flotilla-`);

  /** @param {string} name The start of the names of the nodes' logs in the reports. */
  constructor(name) {
    this.name = name;
  }

  /** @param {number} size @param {string} settings Further lines of TOML, with dotted keys. SFTP_PORT and FOLDER are replaced. */
  async start(size, settings = "") {
    for (const path of [REPORTS, `${this.folder}/files`, `${this.folder}/archive`])
      mkdirSync(path, { recursive: true });
    await new Child("ssh-keygen", ["-t", "ed25519", "-N", "", "-C", "transfer", "-f", `${this.folder}/key`]).finish();
    const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ftps".split(" ");
    const files = ["-out", `${this.folder}/ftps.pem`, "-keyout", `${this.folder}/ftps.key`];
    await new Child("openssl", [...request, "-addext", `subjectAltName=IP:${FTP_HOST}`, ...files]).finish();
    for (let number = 1; number <= size; number++) await this.#addNode(`node${number}`, settings);
    for (let id = 2; id <= size; id++) await this.command(["cluster", "wait", String(id), "--timeout", "60"]);
  }

  /** @param {string} name @param {string} settings */
  async #addNode(name, settings) {
    const [admin, sftp, health, peer] = await Promise.all(Array.from({ length: 4 }, freePort));
    const config = `${this.folder}/${name}.toml`;
    writeFileSync(
      config,
      `node = { name = "${name}", data = "${this.folder}/${name}" }
      peers.listen = "127.0.0.1:${peer}"
      sftp.listen = [{ address = "127.0.0.1:${sftp}" }]
      ftp.listen = [{ address = "${FTP_HOST}:${sftp}" }]
      ftp.passive_ports = "${peer}"
      ftp.tls = { certificate_file = "${this.folder}/ftps.pem", key_file = "${this.folder}/ftps.key" }
      admin.listen = "127.0.0.1:${admin}"
      health.listen = "127.0.0.1:${health}"
      log.file = "${REPORTS}/${this.name}-${name}.log"
      storage = [{ name = "files", path = "${this.folder}/files" },
                 { name = "archive", path = "${this.folder}/archive" }]
      ${settings.replace("SFTP_PORT", String(sftp)).replaceAll("FOLDER", this.folder)}`,
    );
    const token = this.nodes.length > 0 ? await this.command(["cluster", "token"]) : "";
    await new Child(BINARY, [...(token ? ["join", "-"] : ["init"]), "--config", config]).finish(token);
    const child = new Child(BINARY, ["serve", "--with-parent", "--config", config]);
    this.nodes.push({ name, admin, sftp, health, child, origin: `http://127.0.0.1:${admin}` });
    await until(`${name} is ready`, async () => (await fetch(`http://127.0.0.1:${health}/readyz`)).ok);
  }

  /** Ends all programs and removes the folder. It fails if a node has panicked. */
  async stop() {
    await killChildren();
    rmSync(this.folder, { recursive: true });
    const errors = this.nodes.map((node) => node.child.stderr).join("");
    process.stderr.write(errors);
    assert.doesNotMatch(errors, /panicked at/);
  }

  get token() {
    return readFileSync(`${this.folder}/node1/admin.token`, "utf8").trim();
  }

  get publicKey() {
    return readFileSync(`${this.folder}/key.pub`, "utf8").trim();
  }

  get liveNodes() {
    return this.nodes.filter((node) => !node.child.process.killed);
  }

  /** Runs `flotilla` through the socket of a live node. @param {string[]} args */
  command(args, input = "") {
    const endpoint = `unix:${this.folder}/${this.liveNodes[0].name}/admin.sock`;
    return new Child(BINARY, ["--endpoint", endpoint, ...args]).finish(input);
  }

  addAdmin(name = "admin", options = ["--permission", "*"]) {
    return this.command(["admin", "add", name, "--password-file", "-", ...options], PASSWORD);
  }

  /** @param {string} name @param {string[]} options */
  addUser(name, options = []) {
    return this.command(["user", "add", name, "--no-password", "--key-file", `${this.folder}/key.pub`, ...options]);
  }

  /** Makes a local file for `put`, and returns its path. @param {number} bytes */
  file(bytes) {
    const path = `${this.folder}/${bytes}.bin`;
    appendFileSync(path, "");
    truncateSync(path, bytes);
    return path;
  }

  /**
   * Starts OpenSSH's `sftp`, which stays connected after its commands.
   * @param {string} user
   * @param {string[]} commands
   */
  sftp(user, commands, { node = 0, from = "127.0.0.1", flags = /** @type {string[]} */ ([]) } = {}) {
    const options = [
      `User="${user.replaceAll('"', '\\"')}"`,
      `Port=${this.nodes[node % this.nodes.length].sftp}`,
      `BindAddress=${from}`,
      `IdentityFile=${this.folder}/key`,
      `UserKnownHostsFile=${this.folder}/known_hosts`,
      "IdentityAgent=none",
      "StrictHostKeyChecking=accept-new",
      "KexAlgorithms=curve25519-sha256",
    ];
    const config = `${this.folder}/${crypto.randomUUID()}.ssh`;
    writeFileSync(config, options.join("\n"));
    const child = new Child("sftp", ["-F", config, "-b", "-", ...flags, "127.0.0.1"]);
    child.process.stdin.write(`${commands.join("\n")}\n`);
    return child;
  }

  /** Uploads a file to the first node over FTPS. @param {string} user @param {string} file @param {string} path */
  ftps(user, file, path) {
    const options = ["-sS", "--noproxy", "*", "--ssl-reqd", "--cacert", `${this.folder}/ftps.pem`, "-T", file];
    return new Child("curl", [
      ...options,
      "-u",
      `${user}:${PASSWORD}`,
      `ftp://${FTP_HOST}:${this.nodes[0].sftp}${path}`,
    ]);
  }
}
