// Helpers for configs with many limits, or with large ones.

export const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

const visible = new WeakMap();
const observer = new IntersectionObserver((changes) => changes.forEach((c) => visible.set(c.target, c.isIntersecting)));

// inView reports whether a row of a list needs updates. A browser cannot redraw all rows of a long list four times a second.
export function inView(row) {
  if (!document.body.classList.contains("many")) return true;
  if (!visible.has(row)) {
    visible.set(row, false);
    observer.observe(row);
  }
  return visible.get(row);
}
