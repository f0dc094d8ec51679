// The web worker that computes a file's SHA-256, so that the page goes on answering clicks.
//
// It gets one `File` at a time. It sends `{length}` while it reads, and `{sha256}` at the end. That hash is empty if the
// file cannot be read, or has another size now.

/** @typedef {{update: (bytes: Uint8Array) => void, digest: () => string}} Hasher */

/** Reports closer than this would only cost the page time. */
const REPORT_MS = 200;

/**
 * The library hash-wasm, which precedes this script. The browser's own hash takes no stream, and needs HTTPS.
 * @type {{createSHA256: () => Promise<Hasher>}}
 */
const library = Reflect.get(globalThis, "hashwasm");

/** @param {File} file @param {Hasher} hasher */
async function hashInPieces(file, hasher) {
  // Firefox cuts each slice at the size that the file had when it was chosen. Only a whole stream shows that it has grown.
  const reader = file.stream().getReader();
  let length = 0;
  let reportedAt = performance.now();

  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    hasher.update(read.value);
    length += read.value.length;
    if (length > file.size) {
      await reader.cancel();
      return "";
    }

    if (performance.now() - reportedAt > REPORT_MS) {
      reportedAt = performance.now();
      postMessage({ length });
    }
  }
  return length === file.size ? hasher.digest() : "";
}

/** Serves a browser whose WebAssembly is turned off. The whole file must then fit its memory. @param {File} file */
async function hashAtOnce(file) {
  const bytes = await new Response(file.stream()).arrayBuffer();
  if (bytes.byteLength !== file.size) return "";

  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
  return Array.from(digest, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** @param {File} file */
async function hash(file) {
  const hasher = await library.createSHA256().catch(() => null);
  return hasher ? hashInPieces(file, hasher) : hashAtOnce(file);
}

addEventListener("message", async (event) => postMessage({ sha256: await hash(event.data).catch(() => "") }));
