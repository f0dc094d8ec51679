// The console's only script: local times, live parts, sending forms, and shortcuts. Pages work without it.

/** @typedef {{node: string, page: {layout: string, html: string} | null, parts: Record<string, string>}} Update */

/** A page counts as outdated after this time without an update. */
const OUTDATED_MS = 5_000;
/** A silent stream is opened again after this time. */
const RECONNECT_MS = 10_000;
/** How long a form without a file waits for its answer. */
const FORM_TIMEOUT_MS = 120_000;

/** @type {{createHTML(html: string): string} | undefined} */
const policy = Reflect.get(window, "trustedTypes")?.createPolicy("parts", { createHTML: String });
/** Marks HTML from the server as trusted. @param {string} html */
const trusted = (html) => policy?.createHTML(html) ?? html;
/** @param {string} selector @param {ParentNode} root @returns {HTMLElement[]} */
const all = (selector, root = document) => Array.from(root.querySelectorAll(selector));
/** @param {string} selector @returns {HTMLElement | null} */
const one = (selector) => document.querySelector(selector);

// Times

/** @param {Date} date */
function dayOf(date) {
  const other = new Date();
  if (date.toDateString() === other.toDateString()) return "today";
  other.setDate(other.getDate() - 1);
  if (date.toDateString() === other.toDateString()) return "yesterday";
  return date.toLocaleDateString("en-GB", { dateStyle: "medium" });
}

/** Converts times to the browser's zone, and shows each day's heading once. @param {ParentNode} root */
function localizeTimes(root) {
  for (const element of all("time[data-format]", root)) {
    const date = new Date(element.getAttribute("datetime") ?? "");
    if (Number.isNaN(date.getTime())) continue;
    const clock = date.toTimeString().slice(0, 5);
    const format = element.dataset.format;
    element.textContent = format === "clock" ? clock : format === "day" ? dayOf(date) : `${dayOf(date)}, ${clock}`;
  }
  for (const timeline of all(".timeline", root)) {
    all(".day", timeline).forEach((day, index, days) => {
      day.hidden = day.textContent === days[index - 1]?.textContent;
    });
  }
}

// Live parts

/** @type {EventSource | undefined} */
let stream;
/** The updates that wait because their part is in use. @type {Map<string, string>} */
const pending = new Map();
const live = { isPaused: false, isPressed: false, node: "", heardAt: Date.now(), openedAt: 0 };

/** Opens the stream if it is needed. Hidden tabs have none, because HTTP/1.1 allows only six connections. */
function connect() {
  stream?.close();
  stream = undefined;
  if (!one("#live") || live.isPaused || document.hidden) return;
  live.openedAt = Date.now();
  stream = new EventSource(location.href);
  stream.addEventListener("message", (event) => receive(JSON.parse(event.data)));
  stream.addEventListener("ended", () => {
    stream?.close();
    location.reload();
  });
}

/** @param {Update} update */
function receive(update) {
  Object.assign(live, { node: update.node, heardAt: Date.now() });
  const page = one("[data-layout]");
  if (page && update.page && update.page.layout !== page.dataset.layout) {
    page.dataset.layout = update.page.layout;
    pending.set("page", update.page.html);
  }
  for (const [id, html] of Object.entries(update.parts)) pending.set(id, html);
  for (const id of new Set(["page", ...pending.keys()])) {
    const [part, html] = [one(`[data-part="${id}"]`), pending.get(id)];
    if (html === undefined || (part && isInUse(part))) continue;
    if (part) swap(part, html);
    // A waiting page holds older copies of its parts, so their updates must follow it again.
    if (id === "page" || !pending.has("page")) pending.delete(id);
  }
  showLiveState();
}

/** Returns whether a swap would take away a click, the focus, a selection or input. @param {HTMLElement} part */
function isInUse(part) {
  const selection = getSelection();
  const isSelected = selection?.isCollapsed === false && selection.containsNode(part, true);
  return live.isPressed || isSelected || part.querySelector(":focus-visible, [data-edited], [aria-busy]") !== null;
}

/**
 * Replaces a part. Folded sections and scrolled tables stay as they were.
 * @param {HTMLElement} part
 * @param {string} html
 */
function swap(part, html) {
  const opened = all("details[id][open]", part).map((details) => details.id);
  const scrolled = all(".scroll", part).map((table) => table.scrollLeft);
  part.innerHTML = trusted(html);
  for (const id of opened) document.getElementById(id)?.setAttribute("open", "");
  for (const [index, table] of all(".scroll", part).entries()) table.scrollTo({ left: scrolled[index] ?? 0 });
  localizeTimes(part);
}

function showLiveState() {
  const [label, button] = [one("#live"), one("#pause span")];
  if (!label || !button) return;
  const age = Date.now() - live.heardAt;
  const time = new Date(live.heardAt).toTimeString().slice(0, 8);
  let state = live.node ? ["live", `Live through ${live.node}, ${time}`] : ["", ""];
  if (pending.size > 0) state = ["wide", "Live, except the part that you are using"];
  if (age > OUTDATED_MS) state = ["bad", `No update for ${Math.round(age / 1000)} s`];
  if (live.isPaused) state = ["", `Paused at ${time}`];
  [label.className, label.textContent] = [`small ${state[0]}`, state[1]];
  button.textContent = live.isPaused ? "Resume" : "Pause";
}

function watchStream() {
  // EventSource gives up after a proxy's error page, and never notices a frozen node.
  const isSilent = Date.now() - Math.max(live.heardAt, live.openedAt) > RECONNECT_MS;
  if (stream && (stream.readyState === EventSource.CLOSED || isSilent)) connect();
  showLiveState();
}

// Forms

/**
 * Sends a form in the background, so that its input and its request id survive a node that dies meanwhile.
 * @param {HTMLFormElement} form @param {HTMLElement | null} button
 */
async function send(form, button) {
  form.setAttribute("aria-busy", "true");
  one("#no-answer")?.remove();
  try {
    const address = button?.getAttribute("formaction") ?? form.getAttribute("action") ?? location.href;
    const response = await fetch(address, requestFor(new FormData(form, button)));
    const next = response.headers.get("location");
    if (response.status === 204 && next) return go(new URL(next, location.href));
    if (response.headers.has("flotilla-page")) return showPage(await response.text());
    showNoAnswer(form, button);
  } catch {
    showNoAnswer(form, button);
  }
  form.removeAttribute("aria-busy");
}

/**
 * Makes a search post a link's address. Its secret would else enter this page's address, and so the logs of proxies.
 * @param {SubmitEvent} event
 */
function postLinkAddress({ target: form }) {
  if (!(form instanceof HTMLFormElement) || form.getAttribute("method") === "post") return;

  const inputs = Array.from(form.querySelectorAll("input"));
  const input = inputs.find(({ value }) => /(\/|%2f)link(\/|%2f)[a-z\d]{16}/i.test(value));
  const logout = one('form[action$="/logout"]');
  if (!input || !logout) return;

  input.name = "link";
  form.append(...all("input", logout).map((token) => token.cloneNode()));
  form.setAttribute("method", "post");
  form.setAttribute("action", String(logout.getAttribute("action")).replace(/logout$/, "history/link"));
}

/** @param {FormData} data @returns {RequestInit} */
function requestFor(data) {
  const fields = new URLSearchParams();
  for (const [name, value] of data) if (typeof value === "string") fields.append(name, value);
  const file = Array.from(data.values()).find((value) => value instanceof File);
  const headers = { "flotilla-script": "1" };
  if (file) return { method: "POST", headers: { ...headers, "flotilla-form": String(fields) }, body: file };
  return { method: "POST", headers, body: fields, signal: AbortSignal.timeout(FORM_TIMEOUT_MS) };
}

/** Loads a page, even if only its anchor differs from this one. @param {URL} url */
function go(url) {
  if (url.pathname + url.search !== location.pathname + location.search) return location.assign(url);
  history.scrollRestoration = "manual";
  history.replaceState(null, "", url);
  location.reload();
}

/** Whether the page is the answer to a form. Its address then belongs to the page before. */
let showsAnswer = false;

/** @param {string} html */
function showPage(html) {
  const page = new DOMParser().parseFromString(trusted(html), "text/html");
  for (const fallback of all("noscript", page)) fallback.remove();
  if (!showsAnswer) history.pushState(null, "", location.pathname + location.search);
  showsAnswer = true;
  document.title = page.title;
  document.body = page.body;
  start();
  scrollTo(0, 0);
  one("h1")?.setAttribute("tabindex", "-1");
  (one("[autofocus]") ?? one("h1"))?.focus();
}

/** @param {HTMLFormElement} form @param {HTMLElement | null} button */
function showNoAnswer(form, button) {
  /** @param {string} tag @param {object} properties */
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const notice = create("div", { id: "no-answer", className: "notice warn", role: "alert" });
  const textContent = "No answer came, so the outcome is not known. It is safe to ask again.";
  const again = create("button", { className: "button slim", textContent: "Ask again" });
  again.addEventListener("click", () => send(form, button));
  notice.append(create("p", { textContent }), again);
  one("main")?.prepend(notice);
  again.focus();
}

/** @param {SubmitEvent} event */
function onSubmit(event) {
  const form = /** @type {HTMLFormElement} */ (event.target);
  if (form.getAttribute("method") !== "post" || form.hasAttribute("data-download")) return;
  event.preventDefault();
  if (!form.hasAttribute("aria-busy")) send(form, event.submitter);
}

/** @param {Event} event */
function onInput(event) {
  const input = /** @type {HTMLInputElement} */ (event.target);
  input.toggleAttribute("data-edited", input.type !== "checkbox" || input.checked !== input.defaultChecked);
  if (input.id === "use-shortcuts") localStorage.setItem("shortcuts", input.checked ? "on" : "off");
  // The boxes follow a named level, so that a custom one begins with it.
  const allowed = all("option:checked", input)[0]?.dataset.allow?.split(" ");
  for (const box of allowed ? all(".boxes input", input.parentElement ?? input) : []) {
    Object.assign(box, { checked: allowed?.includes(box.getAttribute("value") ?? "") });
  }
  for (const box of all(`[type="checkbox"][name="${input.dataset.checkAll}"]`)) {
    Object.assign(box, { checked: input.checked });
  }
}

// Buttons and shortcuts

/** @param {string} id */
const openDialog = (id) => /** @type {HTMLDialogElement | null} */ (one(`#${id}`))?.showModal();
const usesShortcuts = () => localStorage.getItem("shortcuts") !== "off";

/** @param {HTMLElement} button */
async function copy(button) {
  try {
    // biome-ignore lint/performance/useDomNodeTextContent: the copy needs the line breaks between paragraphs
    await navigator.clipboard.writeText(one(`#${button.dataset.copy}`)?.innerText ?? "");
    button.textContent = "Copied";
  } catch {
    button.textContent = "Not copied";
  }
}

/** @param {MouseEvent} event */
function onClick(event) {
  const target = /** @type {Element} */ (event.target);
  for (const menu of all(".menu[open]")) if (!menu.contains(target)) menu.removeAttribute("open");
  const button = target.closest("button");
  if (button?.dataset.copy) copy(button);
  if (button?.hasAttribute("data-print")) print();
  if (button?.dataset.dialog) openDialog(button.dataset.dialog);
  if (button?.id === "pause") {
    live.isPaused = !live.isPaused;
    connect();
    showLiveState();
  }
  const link = target.closest("a");
  if (showsAnswer && link?.hash && !link.getAttribute("href")?.startsWith("#")) {
    event.preventDefault();
    go(new URL(link.href));
  }
}

/** Moves the focus to the next or the previous row. @param {number} step */
function moveInList(step) {
  /** @param {HTMLElement} row */
  const control = (row) => all("a, button:enabled", row).find((element) => element.checkVisibility());
  const rows = all("main tbody tr, main .list > li, main .timeline > li").filter(control);
  const next = rows[rows.findIndex((row) => row.contains(document.activeElement)) + step];
  if (next) control(next)?.focus();
}

let previousKey = "";

/** @param {KeyboardEvent} event */
function onKey(event) {
  const { key } = event;
  if (key === "Escape") {
    one(".menu[open] > summary")?.focus();
    one(".menu[open]")?.removeAttribute("open");
  }
  const isTyping = document.activeElement?.closest('input:not([type="checkbox"]), textarea, select, dialog');
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey || !usesShortcuts()) return;
  const isGoTo = previousKey === "g";
  previousKey = key;
  // A stray key must not lead away from typed input.
  if (isGoTo && !one('[method="post"] [data-edited]')) one(`[data-key="${CSS.escape(key)}"]`)?.click();
  else if (key === "/") one("#search")?.focus();
  else if (key === "?") openDialog("shortcuts");
  else if (key === "j" || key === "k") moveInList(key === "j" ? 1 : -1);
  else return;
  event.preventDefault();
}

/** Opens the section of a form that the address names, and puts the focus into it. */
function openSection() {
  const section = document.getElementById(location.hash.slice(1));
  section?.closest(".fold")?.setAttribute("open", "");
  if (!section?.closest(".settings")) return;
  section.scrollIntoView();
  all('input:not([type="hidden"]), select, textarea', section)[0]?.focus();
}

function start() {
  history.scrollRestoration = "auto";
  localizeTimes(document);
  openSection();
  one("#use-shortcuts")?.toggleAttribute("checked", usesShortcuts());
  one(".rail nav")?.scrollTo({ left: (one(".rail [aria-current]")?.offsetLeft ?? 0) - innerWidth / 2 });
  connect();
}

document.addEventListener("submit", postLinkAddress);
document.addEventListener("submit", onSubmit);
document.addEventListener("input", onInput);
document.addEventListener("click", onClick);
document.addEventListener("keydown", onKey);
document.addEventListener("visibilitychange", connect);
for (const type of ["pointerdown", "pointerup", "pointercancel", "contextmenu"]) {
  document.addEventListener(type, () => (live.isPressed = type === "pointerdown"));
}
addEventListener("popstate", () => showsAnswer && location.hash !== "#main" && location.reload());
addEventListener("pageshow", (event) => event.persisted && one("[aria-busy]") && location.reload());
setInterval(watchStream, 1_000);
start();
