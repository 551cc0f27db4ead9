// Several middlewares may limit one request. Its response then lists the limits of all of them, each once.

const lists = ["ratelimit-policy", "ratelimit", "x-ratelimit-warning", "x-ratelimit-warned-at"];
const legacy = ["x-ratelimit-limit", "x-ratelimit-remaining", "x-ratelimit-reset"]; // they describe a single limit

/**
 * Returns the headers to set on a response. Of the legacy headers, those of the limit that has the least left stay.
 * @param {Record<string, string>} headers
 * @param {(name: string) => unknown} present  Returns a header that the response has already.
 */
export function mergeHeaders(headers, present) {
  if (!present("ratelimit-policy")) return headers;
  const merged = { ...headers };
  for (const name of lists) {
    if (name in headers) merged[name] = mergeList(`${present(name) ?? ""},${headers[name]}`);
  }
  if (Number(present("x-ratelimit-remaining") ?? Infinity) < Number(headers["x-ratelimit-remaining"])) {
    for (const name of legacy) delete merged[name];
  }
  return merged;
}

/** Of two members with one name, it keeps the one with fewer tokens left, or else the first. @param {string} list */
function mergeList(list) {
  const left = (/** @type {string} */ member) => Number(/;a=(\d+)/.exec(member)?.[1] ?? 0);
  /** @type {Map<string, string>} */
  const members = new Map();
  for (const member of list.split(",").map((text) => text.trim()).filter(Boolean)) {
    const [name] = member.split(/[;=]/, 1);
    const known = members.get(name);
    if (known === undefined || left(member) < left(known)) members.set(name, member);
  }
  return [...members.values()].join(", ");
}
