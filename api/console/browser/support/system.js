// Child processes, ports, and waiting for a condition.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { resolve } from "node:path";
import { setTimeout } from "node:timers/promises";

export const ROOT = resolve(import.meta.dirname, "../../../..");
export const REPORTS = `${process.env.FLOTILLA_TEST_REPORTS ?? `${ROOT}/target/test-reports`}/console`;
export const TIMEOUT_MS = 30_000;

/** @type {Set<Child>} */
const running = new Set();

/** A program that ends at the latest with this process. */
export class Child {
  stdout = "";
  stderr = "";

  /**
   * @param {string} program
   * @param {string[]} args
   * @param {import("node:child_process").SpawnOptionsWithoutStdio} [options]
   */
  constructor(program, args, options) {
    this.process = spawn(program, args, options);
    this.process.stdout.on("data", (data) => (this.stdout += data));
    this.process.stderr.on("data", (data) => (this.stderr += data));
    // A program may end before it reads its input. Its exit code then tells why.
    this.process.stdin.on("error", () => {});
    running.add(this);
    this.closed = once(this.process, "close").finally(() => running.delete(this));
  }

  /** Ends the input and returns the output. It fails with the error output unless the exit code is 0. */
  async finish(input = "") {
    this.process.stdin.end(input);
    const [code] = await this.closed;
    if (code !== 0) throw new Error(`${this.process.spawnfile} ended with ${code}: ${this.stderr}`);
    return this.stdout;
  }

  async kill() {
    this.process.kill("SIGKILL");
    await this.closed;
  }
}

export const killChildren = () => Promise.all([...running].map((child) => child.kill()));
process.on("exit", killChildren);
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Polls until `check` returns a true value without an error. @param {string} what @param {() => unknown} check */
export async function until(what, check, timeoutMs = TIMEOUT_MS) {
  let cause;
  for (const end = Date.now() + timeoutMs; Date.now() < end; await setTimeout(100)) {
    try {
      if (await check()) return;
    } catch (error) {
      cause = error;
    }
  }
  throw new Error(`timed out waiting until ${what}`, { cause });
}

/** The ports lie below those of the other suites' clusters, in a range where Chromium blocks none. */
const PORTS = { first: 6_700, blockSize: 50, blocks: 24 };
/** The unused ports of the blocks that this process has claimed. @type {number[]} */
const ownPorts = [];

/** Returns whether the port was free. @param {import("node:net").Server} server @param {number} port */
async function tryToListen(server, port) {
  try {
    await once(server.listen(port, "127.0.0.1").unref(), "listening");
    return true;
  } catch (error) {
    if (Object(error).code !== "EADDRINUSE") throw error;
    return false;
  }
}

/**
 * Claims a block of ports by listening on its first one. Test files run side by side, and one could otherwise take a
 * port that another has just chosen for a node.
 */
async function claimPorts() {
  for (let block = 0; block < PORTS.blocks; block++) {
    const first = PORTS.first + block * PORTS.blockSize;
    if (!(await tryToListen(createServer(), first))) continue;

    for (let port = first + 1; port < first + PORTS.blockSize; port++) ownPorts.push(port);
    return;
  }
  throw new Error("all blocks of ports are claimed");
}

/** Makes a server listen on loopback, and returns its port. @param {import("node:net").Server} server */
export async function listen(server) {
  for (;;) {
    const port = ownPorts.shift();
    if (port === undefined) await claimPorts();
    else if (await tryToListen(server, port)) return port;
  }
}

export async function freePort() {
  const server = createServer();
  const port = await listen(server);
  await once(server.close(), "close");
  return port;
}
