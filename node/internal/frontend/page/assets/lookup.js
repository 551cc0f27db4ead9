// Which customer is open: the search form, the page's address, and reading the customer from the node.
//
// Only the node interprets what was typed or clicked. Its first response has values that always name the same customer. They replace the input
// in the form, in the address and in all later requests.

import { ask, session } from "./api.js";
import { showCustomer } from "./customer.js";
import { readDenials, rowID } from "./denials.js";
import { h, text } from "./dom.js";
import { hasKey, same } from "./format.js";
import { each } from "./list.js";
import { sentence } from "./wrong.js";

/** @typedef {[name: string, value: string][]} Keys */
/** @typedef {{keys: Keys, isTyped: boolean, hash: string, isPinned?: boolean, hasFailed?: boolean, allTopUps?: boolean, isReadingLog?: boolean, log?: object}} Lookup */

const $ = (id) => document.getElementById(id);

let config = { limits: [] }; // GET /v1/limits
/** @type {Lookup | null} */
let opened = null;
let latest = 0; // counts requests, so that a late response does not replace a newer one

/** @type {(key: string) => string} */
const valueOf = (key) => opened?.keys.find(([name]) => same(name, key))?.[1] ?? "";

// configure offers one search field for each key name.
/** @type {(limits: typeof config) => void} */
export function configure(limits) {
  config = limits;
  const keys = config.limits.flatMap((l) => (!l.sized_by && l.keys) || []).filter((key, i, all) => all.findIndex((k) => same(k, key)) === i);
  each($("lookup-keys"), keys, (key) => key, (key) => {
    const input = h("input", { "data-key": key, value: valueOf(key), autocomplete: "off", autocapitalize: "off", spellcheck: "false" });
    return { root: h("label", { class: "field" }, key, input), show() {} };
  });
}

/** @type {() => void} */
function fillForm() {
  for (const input of $("lookup").querySelectorAll("input")) input.value = valueOf(input.dataset.key);
}

/** @type {(keys: Keys, isTyped: boolean) => void} */
function open(keys, isTyped) {
  keys = keys.filter(([, value]) => value.trim());
  opened = keys.length > 0 ? { keys, isTyped, hash: location.hash } : null;
  fillForm();
  $("customer").hidden = $("lookup-error").hidden = $("receipt").hidden = true;
  refresh();
}

// follow opens the customer in the address, such as #org=acme.
/** @type {() => void} */
export const follow = () => open([...new URLSearchParams(location.hash.slice(1))], false);

addEventListener("hashchange", () => {
  scrollTo(0, 0);
  follow();
});

addEventListener("written", refresh);

$("lookup").onsubmit = (e) => {
  e.preventDefault();
  history.pushState(null, "", location.pathname);
  open([...e.target.querySelectorAll("input")].map((input) => [input.dataset.key, input.value]), true);
};

$("close").onclick = () => {
  history.pushState(null, "", location.pathname);
  open([], false);
};

$("all-top-ups").onclick = () => {
  opened.allTopUps = !opened.allTopUps;
  refresh();
};

/** @type {(lookup: Lookup, accounts: {key: string, value: string, read_as?: string}[]) => void} */
function pin(lookup, accounts) {
  Object.assign(lookup, { keys: accounts.map((a) => [a.key, a.value]), isTyped: false, isPinned: true });
  $("read-as").hidden = !accounts.some((a) => a.read_as);
  fillForm();
  if (location.hash === lookup.hash) history.replaceState(null, "", "#" + new URLSearchParams(lookup.keys)); // otherwise the user has just left
}

// readLog reads the denials that fit all keys. It runs beside refresh, because a silent member delays it.
/** @type {(lookup: Lookup) => Promise<void>} */
async function readLog(lookup) {
  if (lookup.isReadingLog || session.role !== "operator") return;
  lookup.isReadingLog = true;
  const logs = await Promise.all(lookup.keys.map(([name, value]) => readDenials({ key: `${name}=${value}` })));
  lookup.isReadingLog = false;
  if (logs.includes(null)) return void delete lookup.log;
  const fits = (row) => {
    const terms = config.limits.find((l) => l.name === row.limit), applying = logs.filter((_, i) => hasKey(terms, lookup.keys[i][0]));
    return applying.length > 0 && applying.every((one) => one.denials.some((other) => rowID(other) === rowID(row)));
  };
  const rows = new Map(logs.flatMap((one) => one.denials).filter(fits).map((row) => [rowID(row), row])), isFirst = !lookup.log;
  lookup.log = { ...logs[0], denials: [...rows.values()], truncated: logs.some((one) => one.truncated) };
  if (isFirst) refresh();
}

// refresh reads the open customer again.
/** @type {() => Promise<void>} */
export async function refresh() {
  const mine = ++latest, lookup = opened;
  if (!lookup || !session.role || config.limits.length === 0) return void ($("customer").hidden = true);
  const query = [...lookup.keys.map((pair) => ["key", pair.join("=")]), ["typed", lookup.isTyped], ["all_top_ups", Boolean(lookup.allTopUps)]];
  const { ok, body } = await ask("/page/customer?" + new URLSearchParams(query));
  if (mine !== latest) return;
  text($("lookup-error"), ok ? "" : sentence(body.detail));
  $("lookup-error").hidden = ok;
  $("customer").classList.toggle("stale", !ok);
  if (!ok && !lookup.hasFailed && !lookup.isPinned) $("lookup-error").scrollIntoView({ block: "center" });
  lookup.hasFailed = !ok;
  if (!ok) return;
  if (!lookup.isPinned) pin(lookup, body.accounts);
  readLog(lookup);
  text($("all-top-ups"), lookup.allTopUps ? "Show only the latest top-ups" : "Show all top-ups");
  showCustomer(body, config, lookup.log ?? null);
}
