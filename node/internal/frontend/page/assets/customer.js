// The customer page. It formats GET /page/customer, which predicts the next request, and the denial log.

import { account } from "./account.js";
import { session } from "./api.js";
import { coverage, denialTable, gaps } from "./denials.js";
import { attribute, text } from "./dom.js";
import { hasKey, same } from "./format.js";
import { each } from "./list.js";
import { cards } from "./usage.js";
import { headline, shortfalls, unseen } from "./verdict.js";
import { names, visible } from "./wrong.js";

const $ = (id) => document.getElementById(id);

// showCustomer takes the bodies of GET /page/customer and GET /v1/limits, and the customer's denials, or null while they are unknown.
/** @type {(body: any, config: any, log: any) => void} */
export function showCustomer(body, config, log) {
  const { limits, shared = [], shadows = [], previous = [], chains = [], latest_top_ups = {}, writes } = body;
  const listed = config.limits.filter((l) => !l.sized_by), terms = new Map(config.limits.map((l) => [l.name, l]));
  const plans = (config.plans ?? []).map((p) => p.name), isAlone = body.accounts.length === 1;
  const accounts = body.accounts.map((a) => ({ ...a, who: visible(a.customer), plans, isAlone, limits: listed.filter((l) => hasKey(l, a.key)) }));
  const who = (list) => list.map((a) => a.who).join(", ");
  const denials = log?.denials ?? [], short = shortfalls(body, denials);
  const rows = (list) => list.map((u) => ({
    ...u, who: who(accounts.filter((a) => hasKey(terms.get(u.limit), a.key))), terms: terms.get(u.limit) ?? {}, writes: writes[u.limit] ?? {},
    topUps: latest_top_ups[u.limit] ?? [], previous: previous.find((p) => p.limit === u.limit), short: short.some((s) => s.limit === u.limit),
  }));
  const strangers = !session.isReady ? [] : unseen(accounts, rows([...limits, ...shadows]), denials, (limit, a) => hasKey(terms.get(limit), a.key));
  const [tone, answer, ...reasons] = headline(body, log, short, strangers);
  const shadowTag = (u) => (denials.some((d) => d.shadow && d.limit === u.limit && d.recent) ? "would deny" : "shadow");
  const isHash = (a) => a.value.startsWith("sha256:"); // without the prefix, a pasted name could be read as a secret
  text($("customer-name"), accounts.map((a) => (isHash(a) ? `${a.key}=${a.value}` : a.who)).join(", "));
  text($("answer"), answer);
  const doubt = !session.isReady && "This node is not ready, so it may lack some or all of the customer’s usage, top-ups and account. Check on a node that is ready.";
  text($("reasons"), [doubt, ...reasons].filter(Boolean).join(" "));
  attribute($("why"), "class", "line wide " + (doubt && tone !== "bad" ? "note" : tone));
  showLog(log, config.limits);
  text($("unchecked"), unchecked(listed, accounts));
  each($("accounts"), accounts, (a) => a.customer, account);
  cards($("usage"), rows(limits), chains);
  cards($("shared"), rows(shared), chains);
  cards($("shadows"), rows(shadows).map((u) => ({ ...u, turn: shadowTag(u) })), []);
  $("all-top-ups").hidden = !limits.some((u) => writes[u.limit]?.topup || latest_top_ups[u.limit]?.length);
  $("shadows-title").hidden = shadows.length === 0;
  $("shared-title").hidden = shared.length === 0;
  $("read-only").hidden = session.role === "operator";
  $("customer").hidden = false;
}

// unchecked names the limits that need more keys.
/** @type {(limits: {name: string, keys?: string[]}[], accounts: {key: string}[]) => string} */
function unchecked(limits, accounts) {
  const isMissing = (key) => !accounts.some((a) => same(a.key, key));
  const missing = limits.filter((l) => l.keys?.some(isMissing)), needed = new Set(missing.flatMap((l) => l.keys).filter(isMissing));
  return missing.length > 0 ? `Not checked: ${names(missing.map((l) => l.name))}. Enter ${names([...needed])} to include ${missing.length > 1 ? "them" : "it"}.` : "";
}

function showLog(log, limits) {
  const unknown = session.role === "operator" ? "not read yet" : "shown only with the operator token";
  text($("history-note"), !log ? unknown : (log.denials.length > 0 ? "" : "none on record; ") + coverage(log));
  denialTable($("history"), log?.denials ?? [], limits);
  text($("history-gaps"), log ? gaps(log) : "");
}
