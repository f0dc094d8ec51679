// The script of the portal's pages: uploads with progress and retries, selections, and local times. Pages work without it.

/**
 * @typedef {object} Item One file, or an empty folder, that waits for its upload.
 * @property {File | null} file
 * @property {string} target The address of the folder into which it was dropped.
 * @property {string[]} names Its path below that folder.
 * @property {string} csrf
 * @property {string} sha256 The hash of the content, in hexadecimal digits. It is empty until the file is read.
 * @property {HTMLElement} row
 * @property {AbortController} cancel
 * @property {"ask" | "replace" | "skip"} ifTaken What the person wants if a file has its name.
 */
/** @typedef {{status: number, header: (name: string) => string}} Answer */

/** An upload gives up after this time without progress. */
const PATIENCE_MS = 60 * 60_000;
const MAX_PAUSE_MS = 10_000;
/** A request counts as lost after this time without progress. */
const SILENCE_MS = 120_000;
const MAX_FILES = 10_000;
/** For a smaller file, the first attempt does not ask for a kept part. That request would slow a folder of small files. */
const MIN_RESUMED_BYTES = 1 << 20;
/** The list of a collected folder is checked for this long, ever less often. */
const WATCH_MS = 15 * 60_000;
const CHANGED = "the file has changed or cannot be read, so choose it again";
/** The statuses after which the same upload may succeed. 0 stands for a lost connection. */
const PASSING = [0, 408, 429, 502, 503, 504];

/** @type {{createHTML(html: string): string, createScriptURL(address: string): string} | undefined} */
const policy = Reflect.get(window, "trustedTypes")?.createPolicy("parts", {
  createHTML: String,
  createScriptURL: String,
});
/** @param {string} selector @param {ParentNode} root @returns {HTMLElement} */
const one = (selector, root = document) => /** @type {HTMLElement} */ (root.querySelector(selector));
/** @param {string} selector @param {ParentNode} root @returns {HTMLElement[]} */
const all = (selector, root = document) => Array.from(root.querySelectorAll(selector));
/** @param {number} ms */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** @param {number} bytes */
function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${Number((bytes / 1024 ** power).toFixed(1))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

// The queue

/** @type {Item[]} */
const waiting = [];
/** The card of the uploads, once it has a row. It moves from page to page. @type {HTMLElement | undefined} */
let queue;
let isRunning = false;
/** The upload that runs now. @type {Item | undefined} */
let current;
/** The uploads whose names are taken, and that wait for the person's decision. @type {Set<Item>} */
const conflicts = new Set();
/** The uploads that wait for a new login. @type {Item[]} */
const loggedOut = [];
/** The hashes of the files that a guest has stored, by path. @type {Map<string, string>} */
const guestsFiles = new Map();
/** The addresses of the folders that the running uploads have made. @type {Set<string>} */
const madeFolders = new Set();

/** @param {Array<[File | null, string[]]>} files @param {HTMLElement} form */
function add(files, form) {
  const count = files.filter(([file]) => file).length;
  const question = `This link takes ${usesLeft()} more, and you have chosen ${count}. Files that you have sent before do not count again. Send as many as fit?`;
  if (count > usesLeft() && !confirm(question)) return;

  queue ??= one("#queue");
  queue.hidden = false;
  const pattern = /** @type {HTMLTemplateElement} */ (one("template", queue)).content;
  const [target, csrf] = [form.dataset.target ?? "", one('[name="csrf"]', form)?.getAttribute("value") ?? ""];
  for (const [file, names] of files.length > MAX_FILES ? files.slice(0, 1) : files) {
    const row = one("ul", queue).appendChild(/** @type {HTMLElement} */ (one("li", pattern).cloneNode(true)));
    const item = {
      file,
      target: target.replace(/\/$/, ""),
      names,
      csrf,
      sha256: "",
      row,
      cancel: new AbortController(),
      ifTaken: /** @type {const} */ ("ask"),
    };
    one("bdi", row).textContent = names.join("/");
    one(".no", row).onclick = () => {
      item.cancel.abort();
      if (waiting.includes(item)) fail(item, "Cancelled.");
    };
    if (files.length > MAX_FILES) fail(item, `Nothing is stored: drop at most ${MAX_FILES} files at once.`);
    else enqueue(item);
  }
}

/** Returns the number of files that a guest may still send. */
function usesLeft() {
  return Number(one("#left")?.textContent?.replaceAll(",", "") ?? Infinity);
}

/** Sends one file at a time, so that the page needs only one of the user's sessions. @param {Item} item */
async function enqueue(item) {
  item.row.className = "";
  conflicts.delete(item);
  showConflicts();
  one(".yes", item.row).hidden = true;
  say(item, "Waiting");
  waiting.push(item);
  if (isRunning || !queue) return;
  isRunning = true;
  const summary = one("header small", queue);
  summary.textContent = "Keep this page open";
  for (current = waiting.shift(); current; current = waiting.shift()) await upload(current);
  isRunning = false;
  madeFolders.clear();
  summary.textContent = `${all(".stored-file", queue).length} of ${all("ul > li", queue).length} stored`;
  if (one(".portal #upload")) await load(location.href, { isRefresh: true });
  one(".failed", queue)?.scrollIntoView({ block: "nearest" });
}

/** @param {Item} item @param {string} text */
function say(item, text) {
  one(".state", item.row).textContent = text;
}

/** @param {Item} item @param {string} text */
function fail(item, text, retry = "") {
  item.row.className = "failed";
  say(item, text);
  offer(item, retry);
}

/** Shows a button that begins an item again, unless the label is empty. @param {Item} item @param {string} retry */
function offer(item, retry) {
  const onclick = () => {
    if (retry === "Replace") item.ifTaken = "replace";
    if (retry === "Keep both" || retry === "Send again") numberName(item);
    item.cancel = new AbortController();
    enqueue(item);
  };
  Object.assign(one(".yes", item.row), { hidden: !retry, textContent: retry, onclick });
}

// A login that has ended

/** Stops an upload and all that wait. @param {Item} item @param {string} verdict */
function meetLogout(item, verdict) {
  fail(item, `${verdict}: your login has ended.`);
  loggedOut.push(item);
  for (const other of waiting.splice(0)) {
    if (other.cancel.signal.aborted) continue;
    fail(other, "Not stored: your login has ended.");
    loggedOut.push(other);
  }

  one(".logged-out", queue).hidden = false;
}

async function repeatAfterLogin() {
  // A new login has a new token for its requests.
  const response = await fetch(location.href, { headers: { accept: "text/html" } }).catch(() => null);
  const page = parse((await response?.text().catch(() => "")) ?? "");
  const csrf = one('[name="csrf"]', page)?.getAttribute("value") ?? "";

  const user = ".bar summary";
  if (one(user, page)?.textContent !== one(user)?.textContent) {
    alert(`First log in as ${one(user).textContent}.`);
    return;
  }

  one(".logged-out", queue).hidden = true;
  // The page's forms, and the files that are chosen from now on, need the new token too.
  for (const input of all('[name="csrf"]')) input.setAttribute("value", csrf);
  for (const item of waiting) item.csrf = csrf;
  for (const item of loggedOut.splice(0)) {
    item.csrf = csrf;
    enqueue(item);
  }
}

// Names that are taken

/** Leaves an upload to the person, or skips it. @param {Item} item @param {string} verdict */
function meetConflict(item, verdict) {
  if (item.ifTaken === "skip") {
    fail(item, "Skipped: a file of this name exists.", "Replace");
    return;
  }

  fail(item, `${verdict}: a file of this name exists.`, "Replace");
  conflicts.add(item);
  showConflicts();
}

function showConflicts() {
  if (!queue) return;

  const bar = one(".conflicts", queue);
  bar.hidden = conflicts.size === 0 || conflicts.size + waiting.length < 2;
  one("small", bar).textContent = conflicts.size === 1 ? "1 file exists." : `${conflicts.size} files exist.`;
}

/** Decides for the files that were chosen so far. Later ones ask again. @param {"replace" | "skip"} decision */
function decideForAll(decision) {
  const undecided = Array.from(conflicts);
  conflicts.clear();
  for (const item of [...undecided, ...waiting, ...(current ? [current] : [])]) {
    if (item.ifTaken === "ask") item.ifTaken = decision;
  }

  for (const item of undecided) {
    if (decision === "replace") enqueue(item);
    else meetConflict(item, "");
  }
  showConflicts();
}

/** Turns `image.jpg` into `image (2).jpg`, and that into `image (3).jpg`. @param {Item} item */
function numberName(item) {
  const [, stem, number, rest] = /^(.+?)(?: \((\d+)\))?(\..*)?$/s.exec(item.names.at(-1) ?? "") ?? [];
  item.names = [...item.names.slice(0, -1), `${stem} (${Number(number ?? 1) + 1})${rest ?? ""}`];
  one("bdi", item.row).textContent = item.names.join("/");
}

/** Says why an answer is no success. @param {Answer} answer */
function reasonOf(answer) {
  const reason = decodeURIComponent(answer.header("flotilla-error"));
  if (reason === "the content does not match its digest") return CHANGED;
  if (reason) return reason;
  if (answer.status === 413) return "a proxy before the server takes no file of this size";
  return answer.status === 0 ? "the connection was lost" : `a proxy has answered with status ${answer.status}`;
}

// One upload

/** Tries until the server has stored or refused the file. @param {Item} item */
async function upload(item) {
  const progress = { sent: 0, at: Date.now(), wasWhole: item.file?.size === 0 };
  // The server may have stored the file, if all of it was sent and no answer came.
  let isInDoubt = false;
  item.sha256 = "";
  for (let pause = 250; !item.cancel.signal.aborted; pause = Math.min(pause * 2, MAX_PAUSE_MS)) {
    const wish = item.ifTaken;
    const answer = await attempt(item, progress);
    const why = reasonOf(answer);
    // The earlier request may still hold the kept part.
    const isHeld = answer.status === 409 && (answer.header("upload-offset") !== "" || why.includes("being written"));
    const sent = answer.header("upload-sent");
    if (answer.status === 201 || sent === "stored") return succeed(item, sent === "stored");
    if (item.cancel.signal.aborted) break;
    // An earlier request may still be storing the file.
    const isPassing = sent === "unconfirmed" ? pause < MAX_PAUSE_MS : isHeld || PASSING.includes(answer.status);
    isInDoubt ||= sent === "unconfirmed" || (isPassing && progress.wasWhole);
    const verdict = isInDoubt ? "It may be stored, but that is not confirmed" : "Not stored";
    const hasSentName = answer.status === 412 || (sent === "unconfirmed" && !isPassing);
    if (hasSentName && one(".guest")) return fail(item, `${verdict}: you have sent this name.`, "Keep both");
    // The person may have agreed while the request ran.
    if (answer.status === 412 && item.ifTaken === "replace" && wish !== "replace") continue;
    if (answer.status === 412) return meetConflict(item, verdict);
    if (answer.status === 401 || why.includes("from another login")) return meetLogout(item, verdict);
    if (why === CHANGED) return fail(item, `${verdict}: ${why}.`);
    if (!isPassing || Date.now() - progress.at > PATIENCE_MS) return fail(item, `${verdict}: ${why}.`, "Try again");
    say(item, `Trying again: ${why}.`);
    await sleep(pause);
  }
  fail(item, progress.wasWhole ? "Cancelled after the last byte, so it may be stored." : "Cancelled.", "Try again");
}

/** @param {Item} item @param {{sent: number, at: number, wasWhole: boolean}} progress @returns {Promise<Answer>} */
async function attempt(item, progress) {
  const { file, names } = item;
  if (!file) return makeFolders(item, names);

  const plan = await prepare(item, file);
  if (plan.status !== 204 || plan.header("upload-sent") === "stored") return plan;
  const replaces = item.ifTaken === "replace";

  if (names.length > 1 && !madeFolders.has(addressOf(item, names.slice(0, -1)))) {
    const made = await makeFolders(item, names.slice(0, -1));
    if (made.status !== 201) return made;
  }

  // A part that has all bytes cannot be continued.
  const [kept, begun] = [Number(plan.header("upload-offset")), Date.now()];
  const offset = kept < file.size ? kept : 0;
  if (offset > 0 || progress.sent > 0) {
    one(".remark", item.row).textContent =
      offset > 0 ? `Resumed at ${size(offset)}.` : "Could not resume, so started again.";
  }
  const headers = {
    ...contentHeaders(item),
    ...(replaces ? {} : { "if-none-match": "*" }),
    ...(kept < file.size ? { "content-range": `bytes ${offset}-${file.size - 1}/${file.size}` } : {}),
  };
  return request(item, "PUT", addressOf(item, item.names), headers, file.slice(offset), (loaded) => {
    const [sent, rate] = [offset + loaded, (1000 * loaded) / Math.max(1, Date.now() - begun)];
    if (sent > progress.sent) Object.assign(progress, { sent, at: Date.now(), wasWhole: sent === file.size });
    one("rect", item.row).setAttribute("width", `${(100 * sent) / Math.max(1, file.size)}%`);
    const seconds = Math.ceil((file.size - sent) / Math.max(1, rate));
    const left = seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
    say(item, sent < file.size ? `${size(sent)} of ${size(file.size)} · ${size(rate)}/s · ${left} left` : "Storing");
  });
}

/**
 * Reads the file's hash, and asks the server whether the upload can begin, and where.
 * @param {Item} item @param {File} file @returns {Promise<Answer>}
 */
async function prepare(item, file) {
  const isSmall = file.size < MIN_RESUMED_BYTES;
  let early;

  // The first request asks only about the name, so that nobody waits for the reading of a file that is then refused.
  // A guest skips it, because only the hash tells a repeated file from another of the same name.
  if (!item.sha256 && !one(".guest")) {
    // The real tag is the hash, so the server finds no kept part yet. With the real length, it would remove that part
    // to make room, or refuse a resume that fits the quota.
    early = await ask(item, { "upload-tag": "unread" }, isSmall ? file.size : 0);
    if (early.status !== 204) return early;
  }

  const sha256 = item.sha256 || (await hashOf(item, file, "Reading"));
  if (sha256 === null) return { status: 0, header: () => "" };
  if (!sha256 || !(await hasLastByte(file))) return { status: 400, header: () => CHANGED };
  item.sha256 = sha256;
  if (early && isSmall) return early;

  // A phone gives each new photo the same name.
  while ((guestsFiles.get(item.names.join("/")) ?? sha256) !== sha256) numberName(item);

  for (;;) {
    const plan = await ask(item, contentHeaders(item), file.size);
    if (plan.header("upload-sent") !== "other") return plan;
    numberName(item);
  }
}

/**
 * Asks about an upload. A taken name gives the status 412, unless the person wants to replace the file.
 * @param {Item} item @param {Record<string, string>} headers @param {number} length @returns {Promise<Answer>}
 */
async function ask(item, headers, length) {
  const address = addressOf(item, item.names);
  const plan = await request(item, "HEAD", address, { ...headers, "upload-length": String(length) });

  const isTaken = plan.header("upload-replaces") === "true" && plan.header("upload-sent") === "";
  return isTaken && item.ifTaken !== "replace" ? { ...plan, status: 412 } : plan;
}

/** The server checks the whole file against the hash, and continues only a part of this content. @param {Item} item */
function contentHeaders(item) {
  const digest = btoa(item.sha256.replace(/../g, (byte) => String.fromCharCode(Number.parseInt(byte, 16))));
  return { "upload-tag": item.sha256, "repr-digest": `sha-256=:${digest}:` };
}

/** @param {Item} item @param {string[]} names */
function addressOf(item, names) {
  return [item.target, ...names.map(encodeURIComponent)].join("/");
}

/** @param {Item} item @param {string[]} names */
async function makeFolders(item, names) {
  const address = addressOf(item, names);
  const made = await request(item, "PUT", `${address}/?parents=true`, {});
  if (made.status === 201) madeFolders.add(address);
  return made;
}

/**
 * @param {Item} item @param {string} method @param {string} address @param {Record<string, string>} headers
 * @param {Blob | null} body @param {(loaded: number) => void} [onProgress] @returns {Promise<Answer>}
 */
function request(item, method, address, headers, body = null, onProgress) {
  const xhr = new XMLHttpRequest();
  let timer = setTimeout(() => xhr.abort(), SILENCE_MS);
  xhr.open(method, address);
  for (const [name, value] of Object.entries({ ...headers, "flotilla-csrf": item.csrf }))
    xhr.setRequestHeader(name, value);
  xhr.upload.onprogress = (event) => {
    clearTimeout(timer);
    // A store or a virus scanner may take long over a whole file.
    timer = setTimeout(() => xhr.abort(), event.loaded < event.total ? SILENCE_MS : PATIENCE_MS);
    onProgress?.(event.loaded);
  };
  item.cancel.signal.onabort = () => xhr.abort();
  return new Promise((resolve) => {
    xhr.onloadend = () => {
      clearTimeout(timer);
      resolve({ status: xhr.status, header: (name) => xhr.getResponseHeader(name) ?? "" });
    };
    xhr.send(body);
    if (item.cancel.signal.aborted) xhr.abort();
  });
}

/** Shows what the server has checked and stored. @param {Item} item @param {boolean} isRepeat */
async function succeed(item, isRepeat) {
  const { file } = item;
  if (!file) {
    item.row.className = "stored-file";
    say(item, "The folder is made.");
    one(".sum", item.row).hidden = true;
    return;
  }

  const left = one("#left");
  if (left) guestsFiles.set(item.names.join("/"), item.sha256);
  if (left && !isRepeat) left.textContent = String(usesLeft() - 1);

  // The server cannot see a change in a part that was sent already, or beyond the end.
  if (!isRepeat && !(await isUnchanged(item, file))) {
    const why = item.cancel.signal.aborted ? "The check for later changes is cancelled." : `Now ${CHANGED}.`;
    fail(item, `The server holds the file as it was when its upload began. ${why}`);
    return;
  }

  const time = isRepeat ? "before" : `at ${new Date().toLocaleTimeString("en-GB")}`;
  item.row.className = "stored-file";
  say(item, `${size(file.size)} stored ${time}`);
  one(".sum span", item.row).textContent = item.sha256;
  if (isRepeat) offer(item, "Send again");
}

// Reading a file
//
// Chromium refuses to read a file that has changed since it was chosen. Firefox reads the new content, but keeps the
// old `size` and `lastModified`.

/** The worker that runs hash.js, from the first upload on. @type {Worker | undefined} */
let hasher;

function startHasher() {
  const script = new URL(import.meta.url);
  const address = new URL(`hash.js${script.search}`, script).href;
  return new Worker(policy?.createScriptURL(address) ?? address);
}

/**
 * Returns the file's SHA-256. Returns "" if it cannot be read, has another size now, or is cancelled. Returns `null` if
 * the worker's script did not load.
 * @param {Item} item @param {File} file @param {string} activity @returns {Promise<string | null>}
 */
function hashOf(item, file, activity) {
  if (item.cancel.signal.aborted) return Promise.resolve("");
  hasher ??= startHasher();
  const worker = hasher;
  say(item, activity);

  return new Promise((resolve) => {
    /** @param {string | null} result */
    const endWorker = (result) => {
      worker.terminate();
      hasher = undefined;
      resolve(result);
    };
    item.cancel.signal.onabort = () => endWorker("");
    worker.onerror = () => endWorker(null);

    worker.onmessage = ({ data }) => {
      if (data.sha256 === undefined) return showReading(item, `${activity}: `, data.length, file.size);
      // A later cancellation must not end the worker while it reads another file.
      item.cancel.signal.onabort = null;
      resolve(data.sha256);
    };
    worker.postMessage(file);
  });
}

/** @param {Item} item @param {string} prefix @param {number} length @param {number} total */
function showReading(item, prefix, length, total) {
  say(item, `${prefix}${size(length)} of ${size(total)}`);
  one("rect", item.row).setAttribute("width", `${(100 * length) / total}%`);
}

/**
 * Chromium refuses to read even one byte of a changed file. Other browsers do not, so they must hash it again.
 * @param {Item} item @param {File} file
 */
async function isUnchanged(item, file) {
  if (navigator.userAgent.includes("Chrome/")) return hasLastByte(file);
  return (await hashOf(item, file, "Checking")) === item.sha256;
}

/** Firefox would wait for ever for the rest of a file that has shrunk. @param {File} file */
async function hasLastByte(file) {
  try {
    const last = await file.slice(-1).arrayBuffer();
    return last.byteLength === Math.min(1, file.size);
  } catch {
    return false;
  }
}

// Dropping

/** Lists what is in a dropped entry. @param {FileSystemEntry} entry @param {Array<[File | null, string[]]>} found */
async function walk(entry, found) {
  const names = entry.fullPath.split("/").slice(1);
  if (entry.isFile) {
    found.push([await new Promise(/** @type {FileSystemFileEntry} */ (entry).file.bind(entry)), names]);
    return;
  }
  const [reader, before] = [/** @type {FileSystemDirectoryEntry} */ (entry).createReader(), found.length];
  /** @returns {Promise<FileSystemEntry[]>} */
  const next = () => new Promise(reader.readEntries.bind(reader));
  for (let batch = await next(); batch.length > 0 && found.length <= MAX_FILES; batch = await next()) {
    for (const child of batch) await walk(child, found);
  }
  if (found.length === before) found.push([null, names]);
}

/** @param {DragEvent} event */
async function onDrop(event) {
  event.preventDefault();
  document.body.classList.remove("dragging");
  const [form, items] = [one("#upload"), Array.from(event.dataTransfer?.items ?? [])];
  /** @type {Array<[File | null, string[]]>} */
  const found = [];
  // The items are valid only during the event.
  const dropped = items.map((item) => ({ entry: item.webkitGetAsEntry(), file: item.getAsFile() }));
  try {
    for (const { entry, file } of form ? dropped : []) {
      if (entry) await walk(entry, found);
      else if (file) found.push([file, [file.name]]);
    }
    if (found.length > 0) add(found, form);
  } catch {
    alert("Nothing is uploaded, because a dropped file cannot be read.");
  }
}

// Pages

/** @param {string} html */
function parse(html) {
  return new DOMParser().parseFromString(policy?.createHTML(html) ?? html, "text/html");
}

/**
 * Shows another page in this one, so that the uploads go on.
 * @param {string} address @param {{isRefresh?: boolean, body?: URLSearchParams}} options
 */
async function load(address, { isRefresh = false, body } = {}) {
  const response = await fetch(address, {
    method: body ? "POST" : "GET",
    body,
    headers: { accept: "text/html" },
  }).catch(() => null);
  const isPage = response?.headers.get("content-type")?.startsWith("text/html");
  const html = isPage && (await response?.text().catch(() => ""));
  // A refresh shows only the same folder, and only if the person is still there.
  if (isRefresh && (!html || !response?.ok || response.redirected || location.href !== address)) return;
  if (!html || !response) return alert("No answer came. The uploads go on.");
  const page = parse(html);
  // Sign-on leaves this site, which would end the uploads. So it gets a tab of its own.
  if (isRunning && one("a.sign-on", page)) return one(".logged-out", queue).removeAttribute("hidden");
  if (response.url !== location.href) history.pushState(null, "", response.url);
  if (isRefresh) {
    for (const box of all('[form="selection"]:checked')) {
      one(`[form="selection"][value="${box.getAttribute("value")}"]`, page)?.setAttribute("checked", "");
    }
  }
  [document.title, document.body] = [page.title, page.body];
  if (queue && one("#queue")) one("#queue").replaceWith(queue);
  else if (queue && isRunning) one("main").append(queue);
  showLocalTimes();
  showSelection();
  watchCollection();
  if (!isRefresh) one("[autofocus]")?.focus();
}

/** The timer of the next look at a collected folder. @type {ReturnType<typeof setTimeout> | undefined} */
let nextLook;

/** Drops the files that an automation has collected from the list, until none is left to wait for. */
function watchCollection(pause = 1_000, end = Date.now() + WATCH_MS) {
  clearTimeout(nextLook);
  const list = one("[data-awaits-collection]");
  if (!list || document.hidden || Date.now() > end) return;

  nextLook = setTimeout(async () => {
    const response = await fetch(location.href, { headers: { accept: "text/html" } }).catch(() => null);
    const fresh = one('[aria-label="Files"]', parse((await response?.text().catch(() => "")) ?? ""));
    // A refusal ends the looks. At the user's session limit, each further one would be recorded as a refused login.
    if (!fresh || !list.isConnected) return;

    renewList(list, fresh);
    watchCollection(pause * 1.4, end);
  }, pause);
}

/** Shows other entries, unless the person is working with the present ones. @param {HTMLElement} list @param {HTMLElement} fresh */
function renewList(list, fresh) {
  const names = (/** @type {HTMLElement} */ root) => all(".label", root).map((label) => label.textContent);
  const isInUse = one(".menu[open], :checked, [type=search]:focus", list);
  if (isInUse || names(list).join("/") === names(fresh).join("/")) return;

  // The form stays, because an open dialog for choosing files belongs to its input.
  const entries = ":scope > :not(#upload)";
  for (const part of all(entries, list)) part.remove();
  list.prepend(...all(entries, fresh));
  list.toggleAttribute("data-awaits-collection", fresh.hasAttribute("data-awaits-collection"));
  showLocalTimes();
  showSelection();
}

/** @param {MouseEvent} event */
async function onClick(event) {
  const target = /** @type {Element} */ (event.target);
  for (const menu of all(".menu[open]")) if (!menu.contains(target)) menu.removeAttribute("open");
  const [link, button] = [target.closest("a"), target.closest("button")];
  if (button?.hasAttribute("data-choose")) one("#chosen").click();
  if (button?.hasAttribute("data-choose-folder")) one("#chosen-folder").click();
  if (button?.matches(".replace-all")) decideForAll("replace");
  if (button?.matches(".skip-all")) decideForAll("skip");
  if (button?.matches(".repeat-all")) repeatAfterLogin();
  if (button?.dataset.copy) {
    const copied = navigator.clipboard.writeText(one(`#${button.dataset.copy}`).textContent ?? "");
    button.textContent = await copied.then(
      () => "Copied",
      () => "Not copied",
    );
  }
  if (!link || link.hash || !isRunning || event.ctrlKey || event.metaKey) return;
  if (link.target) return;
  // The page of a refused download must not replace this one.
  if (link.hasAttribute("data-file")) return link.setAttribute("target", "_blank");
  event.preventDefault();
  load(link.href);
}

/** @param {SubmitEvent} event */
function onSubmit(event) {
  const form = /** @type {HTMLFormElement} */ (event.target);
  if (!isRunning) return;

  // The page of a refused archive must not replace this one.
  form.target = event.submitter?.matches('[value="zip"]') ? "_blank" : "";
  if (form.target) return;

  event.preventDefault();
  const fields = new URLSearchParams(
    Array.from(new FormData(form, event.submitter), ([name, value]) => [name, String(value)]),
  );
  if (form.method === "post") load(form.getAttribute("action") ?? location.href, { body: fields });
  else load(`${location.pathname}?${fields}`);
}

/** @param {Event} event */
function onChange(event) {
  const input = /** @type {HTMLInputElement} */ (event.target);
  if (input.type === "checkbox") showSelection(input);
  if (input.type !== "file") return;

  const files = Array.from(input.files ?? []);
  if (files.length === 0) return;
  add(
    files.map((file) => [file, (file.webkitRelativePath || file.name).split("/")]),
    one("#upload"),
  );
  input.value = "";
}

/** Counts the selected entries, and enables the buttons for them. @param {HTMLInputElement} [changed] */
function showSelection(changed) {
  const form = one("#selection");
  if (!form) return;

  const boxes = /** @type {HTMLInputElement[]} */ (all('[form="selection"]'));
  const head = /** @type {HTMLInputElement} */ (one("#select-all"));
  if (changed === head) for (const box of boxes) box.checked = head.checked;

  const count = boxes.filter((box) => box.checked).length;
  head.checked = count === boxes.length;
  head.indeterminate = count > 0 && !head.checked;
  one("small", form).textContent = `${count} selected${one('a[rel="next"]') ? ", without the next pages" : ""}`;
  for (const button of all("button", form)) button.toggleAttribute("disabled", count === 0);
}

function showLocalTimes() {
  for (const element of all("time")) {
    const date = new Date(element.getAttribute("datetime") ?? "");
    if (!Number.isNaN(date.getTime()))
      element.textContent = date.toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" });
  }
}

document.addEventListener("click", onClick);
document.addEventListener("submit", onSubmit);
document.addEventListener("change", onChange);
document.addEventListener("drop", onDrop);
document.addEventListener("dragover", (event) => {
  event.preventDefault();
  document.body.classList.add("dragging");
});
document.addEventListener("dragleave", () => document.body.classList.remove("dragging"));
document.addEventListener("keydown", (event) => event.key === "Escape" && one(".menu[open]")?.removeAttribute("open"));
document.addEventListener("visibilitychange", () => watchCollection());
addEventListener("popstate", () => queue && location.hash === "" && load(location.href));
addEventListener("pageshow", () => showSelection());
addEventListener("beforeunload", (event) => isRunning && event.preventDefault());
showLocalTimes();
watchCollection();
