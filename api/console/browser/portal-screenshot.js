// Writes docs/portal.png: a partner's folder on a real node, after an upload.

import { mkdirSync } from "node:fs";
import { test } from "node:test";
import { launch, logIn, openTab, see } from "./support/browser.js";
import { Cluster, PASSWORD } from "./support/cluster.js";
import { freePort, ROOT } from "./support/system.js";

const VIEWPORT = { width: 900, height: 480 };
const ORDERS = { name: "orders.csv", mimeType: "text/csv", buffer: Buffer.from("bolt,40\n".repeat(300_000)) };

test("docs/portal.png is written", async (t) => {
  const cluster = new Cluster("portal-screenshot");
  const address = `127.0.0.1:${await freePort()}`;
  const browser = await launch();
  try {
    await cluster.start(1, `portal.listen = [{ address = "${address}" }]`);
    const options = ["--password-file", "-", "--portal", "all", "--quota-size", "10MiB"];
    await cluster.command(["user", "add", "acme", ...options], PASSWORD);
    mkdirSync(`${cluster.folder}/files/acme/in/invoices`, { recursive: true });

    const page = await openTab(t, browser, `http://${address}`, { viewport: VIEWPORT });
    await logIn(page, "/browse/in", "acme");
    await page.setInputFiles("#chosen", ORDERS);
    await see(page, "1 folder, 1 file");

    await page.mouse.move(0, 0);
    await page.screenshot({ path: `${ROOT}/docs/portal.png`, fullPage: true, caret: "initial" });
  } finally {
    await Promise.all([browser.close(), cluster.stop()]);
  }
});
