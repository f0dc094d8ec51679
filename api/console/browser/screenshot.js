// Writes docs/console.png: the overview of a real cluster, after the given minutes of varied traffic.

import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { addOrdinaryDay, MIB } from "./support/activity.js";
import { launch, logIn, openTab, see } from "./support/browser.js";
import { Cluster } from "./support/cluster.js";
import { ROOT } from "./support/system.js";

/** The default fills the shortest period of the traffic chart. */
const DURATION_MS = Number(process.argv[2] ?? 15) * 60_000;

const cluster = new Cluster("screenshot");
const stop = new AbortController();

/** Each client's user, usual speed in KB/s, and command. */
const CLIENTS = /** @type {const} */ ([
  ["nightly-backup", 4_800, `put ${cluster.file(180 * MIB)} database.dump`],
  ["acme-logistics", 2_600, `put ${cluster.file(70 * MIB)} /in/manifests.tar`],
  ["media-archive", 2_200, `get catalogue.mov ${cluster.folder}`],
  ["billing-export", 1_300, `put ${cluster.file(40 * MIB)} invoices.zip`],
  ["lab-results", 600, `put ${cluster.file(12 * MIB)} scans.dcm`],
  ["print-shop", 400, `get brochure.pdf ${cluster.folder}`],
]);

/**
 * Repeats a transfer with a speed that rises and falls, and with breaks.
 * @param {typeof CLIENTS[number]} client
 * @param {number} node
 */
async function keepTransferring([user, speed, command], node) {
  try {
    while (!stop.signal.aborted) {
      const factor = 1 + 0.5 * Math.sin(performance.now() / (70_000 + node * 9_000) + node);
      await cluster
        .sftp(user, [command], { node, flags: ["-R", "2", "-l", String(Math.round(speed * 8 * factor))] })
        .finish();
      await setTimeout(Math.random() * 3_000);
    }
  } catch (error) {
    if (!stop.signal.aborted) throw error;
  }
}

test("docs/console.png is written", async (t) => {
  const browser = await launch();
  try {
    await cluster.start(3);
    await addOrdinaryDay(cluster);
    await Promise.race([setTimeout(DURATION_MS, null, { signal: stop.signal }), ...CLIENTS.map(keepTransferring)]);
    const page = await openTab(t, browser, cluster.nodes[0].origin, { deviceScaleFactor: 1.5 });
    await logIn(page, "../admin?period=15m");
    await see(page, "Live through");
    await page.mouse.move(0, 0);
    await page.screenshot({ path: `${ROOT}/docs/console.png`, fullPage: true, caret: "initial" });
  } finally {
    stop.abort();
    await Promise.all([browser.close(), cluster.stop()]);
  }
});
