// The denial log, on both pages. Only this log says who is denied: an empty bucket may be idle, and a request may cost more than a bucket has left.

import { ask, session } from "./api.js";
import { attribute, h, number, text } from "./dom.js";
import { quantity, timeOfDay } from "./format.js";
import { keyLink } from "./keys.js";
import { each } from "./list.js";
import { ago, names, visible } from "./wrong.js";

export const maxRows = 200;
const recentMS = 30000; // a key that was denied so lately is still being denied

let skew = 0; // of the node's clock against the browser's, in ms
export const setClock = (nodeMS) => (skew = nodeMS - Date.now());

// readDenials returns GET /v1/denials with the age of each row, or null if the request fails.
export async function readDenials(filter = {}) {
  const reply = await ask("/v1/denials?" + new URLSearchParams({ ...filter, n: maxRows }));
  if (!reply.ok) return null;
  for (const row of reply.body.denials) {
    row.age = Date.now() + skew - Date.parse(row.last_at);
    row.recent = row.age < recentMS;
  }
  return { ...reply.body, truncated: reply.body.denials.length === maxRows };
}

export const rowID = (row) => JSON.stringify([row.limit, row.key, row.reason, row.shadow]);

// urgency orders rows: current denials, earlier ones, and then those of shadow limits.
export const urgency = (row) => (row.shadow ? 1 : row.recent ? 3 : 2);

// isComplete says whether the log has every denial since log.since. A node that is not ready may not know the others yet.
export const isComplete = (log) => Boolean(log) && session.isReady && log.missing.length === 0 && !log.truncated;

// coverage says for which period the log can vouch.
export const coverage = (log) => (isComplete(log) ? `complete since ${timeOfDay(log.since)}, on all nodes` : "incomplete");

// noDenials is the sentence for a log without rows.
export const noDenials = (log) => (isComplete(log) ? `No request has been denied since ${timeOfDay(log.since)}. Earlier records are incomplete.`
  : "No denial is on record, but the records are incomplete.");

// gaps says what the log lacks, or returns "".
export const gaps = (log) => [
  log.missing.length > 0 && `The denials of ${names(log.missing)} are missing: no response.`,
  log.dropped > 0 && `${quantity(log.dropped, "denials")} of rarely denied keys ${log.dropped === 1 ? "was" : "were"} dropped for lack of room.`,
  log.truncated && `Only the ${maxRows} most denied rows are listed.`,
].filter(Boolean).join(" ");

// denialTable shows the most urgent rows. limits is the list of GET /v1/limits.
export function denialTable(root, rows, limits, most = Infinity) {
  if (!root.firstChild) {
    const titles = ["Key", "Limit", "Reason", "Denials", "Last cost", "First", "Last", "Recent request"];
    root.append(h("thead", {}, h("tr", {}, ...titles.map((title) => h("th", {}, title)))), h("tbody"));
  }
  root.hidden = rows.length === 0;
  root.classList.toggle("no-requests", !rows.some((row) => row.request));
  const shown = [...rows].sort((a, b) => urgency(b) - urgency(a)).slice(0, most);
  each(root.tBodies[0], shown, rowID, (row) => denial(row, limits.find((l) => l.name === row.limit) ?? {}));
}

function reasonText({ reason, locked }, terms) {
  if (reason !== "rate_limited") return { exceeds_capacity: "exceeds capacity", no_key: "missing key" }[reason] ?? reason;
  if (terms.count_when) return "banned";
  if (locked) return "locked out";
  return terms.in_flight ? "too many at once" : terms.window && !terms.sliding ? "over quota" : "rate limited";
}

const requestText = ({ method, host, path, ip }) => visible([method, host + path, ip && "from " + ip].filter(Boolean).join(" "));

function denial({ key, limit, reason, shadow }, terms) {
  const isShared = terms.name && !terms.keys?.length;
  const who = reason === "no_key" ? h("i", {}, "requests without a key") : isShared ? h("i", {}, "all customers") : keyLink(key, terms);
  const tag = h("span"), count = h("td", { "data-label": "denials" }), cost = h("td", { "data-label": "cost" }), request = h("td");
  const first = h("td", { "data-label": "first" }), last = h("td", { "data-label": "last" });
  const root = h("tr", {}, h("td", {}, who), h("td", {}, limit), h("td", {}, tag, shadow ? h("small", {}, " shadow, allowed") : ""), count, cost, first, last, request);
  return { root, show(row) {
    attribute(tag, "class", "status " + (shadow ? "turn" : row.recent ? "bad" : "note"));
    text(tag, reasonText(row, terms));
    text(count, number(row.count));
    text(cost, number(row.cost));
    text(first, timeOfDay(row.first_at, Date.now() + skew - Date.parse(row.first_at)));
    text(last, `${timeOfDay(row.last_at)} (${ago(row.age)} ago)`);
    text(request, row.request ? requestText(row.request) : "");
  } };
}
