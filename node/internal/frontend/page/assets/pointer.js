// Keeps the button or link under the pointer in place. Responses arrive at any time, and change the height of what is above it.

const { style } = document.body;

/** @type {Element | null} */
let target = null;
/** @type {DOMRect | null} */
let place = null; // of the target in the viewport; null after a click or a key, whose result may rearrange the page

/** @type {(control: Element | null) => void} */
function pin(control) {
  if (control === target) return;
  style.translate = "";
  target = control;
  place = control?.getBoundingClientRect() ?? null;
}

/** @type {() => void} */
function unpin() {
  style.translate = "";
  place = null;
}

/** @type {() => void} */
function restore() {
  if (!place) return;
  if (target.getClientRects().length === 0) return unpin();
  style.translate = "";
  scrollBy(0, target.getBoundingClientRect().y - place.y);
  const { x, y } = target.getBoundingClientRect(); // a short page cannot scroll far enough
  style.translate = `${Math.round(place.x - x)}px ${Math.round(place.y - y)}px`;
}

// Not pointerover, which also fires when a link appears under a pointer that nobody holds.
for (const type of ["pointermove", "pointerdown"]) addEventListener(type, (e) => pin(e.target.closest(":is(header, main) :is(button, a)")));
addEventListener("pointerout", (e) => target?.contains(e.relatedTarget) || pin(null));
for (const type of ["click", "keydown", "resize"]) addEventListener(type, unpin, { capture: true });
addEventListener("scroll", () => (place &&= target.getBoundingClientRect()));
new MutationObserver(restore).observe(document.querySelector("main"), { subtree: true, childList: true, attributes: true }); // runs before the next paint or click
