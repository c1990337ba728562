// Restores the scroll position after Back or a reload. The browser can't, because the rows arrive
// after the page has loaded, and they may have moved.

const USER_INPUT = ["wheel", "touchstart", "pointerdown", "keydown"];

const rows = () => [...document.querySelectorAll("tr[data-key]")];
const idOf = (row) => `${row.closest("section").dataset.key}\n${row.dataset.key}`;
const topOf = (row) => row.getBoundingClientRect().top;

function currentPosition() {
  const row = scrollY > 0 && rows().find((each) => topOf(each) >= 0 && topOf(each) < innerHeight);
  return { scrollY, ...(row && { row: idOf(row), top: topOf(row) }) };
}

/** Returns null if the browser blocks its storage, or if that is full. */
function withStorage(use) {
  try {
    return use(sessionStorage);
  } catch {
    return null;
  }
}

/** Returns a function to call after each draw. */
export function keepPosition() {
  const isReturn = performance.getEntriesByType("navigation")[0].type !== "navigate";
  let wanted = isReturn ? withStorage((store) => JSON.parse(store.getItem(location.href))) : null;
  history.scrollRestoration = "manual";
  for (const type of USER_INPUT) {
    addEventListener(type, () => { wanted = null; }, { passive: true });
  }
  addEventListener("pagehide", () => withStorage(
    (store) => store.setItem(location.href, JSON.stringify(wanted ?? currentPosition()))));
  return () => {
    if (wanted === null) return;
    const row = rows().find((each) => idOf(each) === wanted.row);
    scrollTo(0, row ? scrollY + topOf(row) - wanted.top : wanted.scrollY);
    if (document.querySelector("main progress") === null) wanted = null;
  };
}
