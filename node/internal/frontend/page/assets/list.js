// Lists whose elements outlive a refresh.

// each keeps one element for each item, by its key, so that nobody loses the focus or a selection. make returns {root, show}.
export function each(root, items, key, make) {
  const old = root.made ?? new Map();
  root.made = new Map(items.map((item) => [key(item), old.get(key(item)) ?? make(item)]));
  if ([...root.made.keys()].join("\n") !== [...old.keys()].join("\n")) arrange(root, [...root.made.values()].map((r) => r.root));
  for (const item of items) root.made.get(key(item)).show(item);
}

// arrange is like replaceChildren, but leaves the child under the pointer attached. Detaching it would cancel a click that has begun.
/** @type {(root: Element, children: Element[]) => void} */
function arrange(root, children) {
  const i = children.findIndex((child) => child.matches(":hover"));
  if (i < 0) return root.replaceChildren(...children);
  for (const child of [...root.children]) if (child !== children[i]) child.remove();
  root.prepend(...children.slice(0, i));
  root.append(...children.slice(i + 1));
}
