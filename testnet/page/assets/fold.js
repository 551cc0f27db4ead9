// Long lists show their first rows and a button for the rest. A panel that scrolls would cut through a line of text.

import { attribute, h, text } from "/page/dom.js";

/**
 * fold limits a list to its first rows, also as they change. Rows that are hidden do not count.
 * @param {HTMLElement} list
 * @param {number} most
 */
export function fold(list, most) {
  let isOpen = false;
  const button = h("button", { type: "button", class: "more", "aria-controls": list.id });
  const update = () => {
    const rows = [...list.children].filter((row) => !row.hidden);
    rows.forEach((row, i) => row.classList.toggle("folded", !isOpen && i >= most));
    button.hidden = rows.length <= most;
    attribute(button, "aria-expanded", isOpen);
    text(button, isOpen ? "Show fewer" : `Show all ${rows.length}`);
  };
  button.onclick = () => {
    isOpen = !isOpen;
    update();
    if (!isOpen) button.scrollIntoView({ block: "nearest" });
  };
  list.after(button);
  new MutationObserver(update).observe(list, { childList: true });
  new MutationObserver(update).observe(list, { subtree: true, attributeFilter: ["hidden"] });
  update();
}
