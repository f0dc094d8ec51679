// HAProxy with the example configuration, behind a link that can lose answers.

import { readFileSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { Child, freePort, listen, ROOT, until } from "./system.js";

const SOURCE = "127.0.0.2";
const PORTAL_HOST = "127.0.0.22";
/** The settings of a node behind the balancer. */
export const BALANCER_SETTINGS = `admin.trusted_proxies = ["${SOURCE}"]\nadmin.tls = {}`;
/** The settings of a node whose portal is behind the balancer. */
export const PORTAL_SETTINGS = `sftp.trusted_proxies = ["127.0.0.0/8"]
  portal.listen = [{ address = "${PORTAL_HOST}:SFTP_PORT", proxy_protocol = "required" }]
  portal.tls = { certificate_file = "FOLDER/ftps.pem", key_file = "FOLDER/ftps.key" }`;

export class Balancer {
  origin = "";
  portal = "";
  /** While this is set, requests arrive, but their answers and new connections are lost. */
  losesAnswers = false;
  /** @type {import("node:net").Socket[]} */
  #clients = [];
  #statsPort = 0;
  #adminPort = 0;

  /** Sets `origin` and `portal` before the start, for nodes whose settings name them. */
  async reserveAddresses() {
    if (this.origin) return;

    this.#adminPort = await freePort();
    const link = createServer({ noDelay: true }, (client) => this.#relay(client, this.#adminPort));
    this.origin = `https://127.0.0.1:${await listen(link)}`;
    this.portal = `https://127.0.0.1:${await freePort()}`;
  }

  /** @param {import("./cluster.js").Cluster} cluster */
  async start(cluster) {
    await this.reserveAddresses();
    this.#statsPort = await freePort();
    /** @type {NodeJS.ProcessEnv} */
    const env = {
      PATH: `${process.env.PATH}:/usr/sbin`,
      FLOTILLA_LB_SOCKET: `${cluster.folder}/haproxy.sock`,
      FLOTILLA_LB_BIND: `127.0.0.1:${await freePort()}`,
      FLOTILLA_LB_ADMIN: `127.0.0.1:${this.#adminPort}`,
      FLOTILLA_LB_STATS: `127.0.0.1:${this.#statsPort}`,
      FLOTILLA_LB_SOURCE: SOURCE,
      FLOTILLA_LB_PORTAL: new URL(this.portal).host,
    };
    for (const [index, node] of cluster.nodes.entries()) {
      env[`FLOTILLA_NODE${index + 1}`] = `127.0.0.1:${node.sftp}`;
      env[`FLOTILLA_ADMIN${index + 1}`] = `127.0.0.1:${node.admin}`;
      env[`FLOTILLA_HEALTH${index + 1}`] = String(node.health);
      env[`FLOTILLA_PORTAL${index + 1}`] = `${PORTAL_HOST}:${node.sftp}`;
    }
    // Only root could change to HAProxy's own user.
    const config = readFileSync(`${ROOT}/deploy/haproxy/haproxy.cfg`, "utf8").replace(/^ *(user|group) .*/gm, "");
    writeFileSync(`${cluster.folder}/haproxy.cfg`, config);
    new Child("haproxy", ["-db", "-f", `${cluster.folder}/haproxy.cfg`, "-f", `${ROOT}/deploy/haproxy/portal.cfg`], {
      env,
    });
    await this.untilPool({ ready: 3, live: 3 });
  }

  /** @param {import("node:net").Socket} client @param {number} port */
  #relay(client, port) {
    if (this.losesAnswers) return client.destroy();
    this.#clients.push(client);
    const server = connect({ port, host: "127.0.0.1", noDelay: true });
    client.pipe(server).on("data", (data) => this.losesAnswers || client.write(data));
    for (const event of ["close", "error"]) {
      client.on(event, () => server.destroy());
      server.on(event, () => client.destroy());
    }
  }

  /** Closes the browser's connections, so that its next request goes to the next node. */
  disconnect() {
    for (const client of this.#clients.splice(0)) client.destroy();
  }

  /** Waits until HAProxy counts this many nodes. @param {{ready: number, live: number}} pool */
  untilPool({ ready, live }) {
    return until(`${ready} nodes are ready and ${live} live`, async () => {
      const rows = (await (await fetch(`http://127.0.0.1:${this.#statsPort}/;csv`)).text()).split("\n");
      /** @param {string} start @param {string} status */
      const count = (start, status) =>
        rows.filter((row) => row.startsWith(start) && row.includes(`,${status},`)).length;
      /** @param {string} start @param {number} up */
      const isSettled = (start, up) => count(start, "UP") === up && count(start, "DOWN") === 3 - up;
      return isSettled("nodes,node", ready) && isSettled("admin_nodes,live", live);
    });
  }
}
