// Keeps the status page current. A status that cannot be renewed is shown as unknown, never as what it last was.

const intervalMs = 10_000;
const maxAgeMs = 40_000;
/** Longer than `maxAgeMs`: with a dead host, the status takes a while, and is then needed most. */
const timeoutMs = 180_000;

/** @param {string} selector @param {ParentNode} parent */
const find = (selector, parent = document) => /** @type {HTMLElement} */ (parent.querySelector(selector));

const main = find("main");
/** The markup of each part as it was served. An unchanged part is left alone, so that text in it stays selected. */
let served = [...main.children].map((part) => part.outerHTML);
let refreshedAt = Date.now();

/** @param {Document} page */
function show(page) {
  const [before, after] = [[...main.children], [...find("main", page).children]];
  const markup = after.map((part) => part.outerHTML);
  const { scrollX, scrollY } = window;
  for (const [index, part] of after.entries()) {
    const old = before[index];
    if (!old) main.append(part);
    else if (markup[index] !== served[index]) replace(old, part);
  }
  for (const part of before.slice(after.length)) part.remove();
  // The page is shorter until the new charts have taken their size, in microtasks of their own.
  queueMicrotask(() => window.scrollY !== scrollY && window.scrollTo(scrollX, scrollY));
  served = markup;
  refreshedAt = Date.now();
  document.title = page.title;
  main.classList.remove("stale");
}

/** Keeps the position of a table that was scrolled sideways. @param {Element} old @param {Element} part */
function replace(old, part) {
  const left = old.querySelector(".list")?.scrollLeft;
  old.replaceWith(part);
  if (left) part.querySelector(".list")?.scrollTo({ left });
}

/** @param {string} reason */
function showUnknown(reason) {
  served = [];
  main.classList.add("stale");
  document.title = `${find("#stack").textContent}: unknown`;
  Object.assign(find("#health"), { className: "badge unknown", textContent: "unknown" });
  find("#summary").textContent =
    `This page is out of date: ${reason}. It shows the last known state, and keeps trying.`;
}

async function refresh() {
  try {
    const response = await fetch(location.pathname, { signal: AbortSignal.timeout(timeoutMs) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (page.querySelector("main #health")) show(page);
    else showUnknown(`its address returns something else (HTTP ${response.status})`);
  } catch (error) {
    showUnknown(`the command "open" has ended, or cannot be reached (${/** @type {Error} */ (error).message})`);
  }
  setTimeout(refresh, intervalMs);
}

setTimeout(refresh, intervalMs);
// By the wall clock, because timers stop while a laptop sleeps.
setInterval(() => {
  const isOverdue = Math.abs(Date.now() - refreshedAt) > maxAgeMs;
  if (isOverdue && !main.classList.contains("stale")) showUnknown("no new status has arrived in time");
}, 1_000);
