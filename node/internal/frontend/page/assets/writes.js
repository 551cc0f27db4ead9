// Sends the changes to customers. A change is stored until its outcome is known, so every attempt has the same ID, also after a reload.

import { ask, session } from "./api.js";
import { attribute, h, text } from "./dom.js";
import { quantity } from "./format.js";
import { each } from "./list.js";
import { sentence } from "./wrong.js";

/** @typedef {import("./api.js").Reply} Reply */
/** @typedef {{path: string, method?: string, body?: object, keyIn?: "query" | "header", key?: string}} Request */
/** @typedef {{request: Request, title: string, who: string, id: string, at: number, problem: string, isOvertaken?: boolean}} Write */

const $ = (id) => document.getElementById(id);
const saved = "openclaw-unconfirmed";
export const savedActor = "openclaw-actor";

/** @type {Map<string, Write>} */
const unconfirmed = new Map(JSON.parse(sessionStorage.getItem(saved))); // by request, or by ID once it is overtaken
/** @type {Set<Write>} */
const sending = new Set();

/** @type {() => string} */
const newID = () => "page-" + [...crypto.getRandomValues(new Uint32Array(4))].map((n) => n.toString(16).padStart(8, "0")).join(""); // randomUUID needs TLS

/** @type {(path: string, more: Record<string, string | number>) => string} */
export const withQuery = (path, more) => path + (path.includes("?") ? "&" : "?") + new URLSearchParams(more);

/** @type {(request: Request) => boolean} */
export const isUnconfirmed = (request) => unconfirmed.has(JSON.stringify(request));

/** @type {(who: string, one: string) => boolean} */
const includes = (who, one) => `, ${who}, `.includes(`, ${one}, `);

// unconfirmedFor returns the titles of a customer's changes that can still be retried.
/** @type {(who: string) => string[]} */
export const unconfirmedFor = (who) => [...unconfirmed.values()].filter((w) => !w.isOvertaken && includes(w.who, who)).map((w) => w.title);

// overtake ends the retries that would undo a confirmed change: of the account's earlier changes, and after an erasure, of all.
/** @type {(confirmed: Write) => void} */
function overtake({ request, who }) {
  const changesAccount = ({ path }) => path.startsWith("/-/"), isErasure = request.path.startsWith("/-/erase/");
  for (const [name, write] of [...unconfirmed]) {
    if (!includes(write.who, who) || !(isErasure || (changesAccount(request) && changesAccount(write.request)))) continue;
    unconfirmed.delete(name);
    unconfirmed.set(write.id, Object.assign(write, { isOvertaken: true }));
  }
}

// send makes a change, or retries it if the same request is unconfirmed. keyIn says where the endpoint takes an idempotency key, if it has one.
/** @type {(request: Request, title: string, who: string) => Promise<Reply>} */
export async function send(request, title, who) {
  const name = JSON.stringify(request), earlier = unconfirmed.get(name);
  const write = earlier ?? { request, title, who, id: newID(), at: Date.now(), problem: "The page was left before the node responded. It is safe to try again." };
  unconfirmed.set(name, write);
  sending.add(write);
  store();
  const { method = "POST", path, body, keyIn, key } = request, actor = sessionStorage.getItem(savedActor);
  const headers = { "X-Page-Write": write.id };
  if (earlier) headers["X-RateLimit-Age"] = String(Math.max(0, Date.now() - write.at));
  if (actor) headers["X-Actor"] = encodeURIComponent(actor.toWellFormed());
  if (keyIn === "header") headers["Idempotency-Key"] = key || write.id;
  const reply = await ask(keyIn === "query" ? withQuery(path, { idempotency_key: write.id, ttl: "1h" }) : path, { method, headers, body, timeout: 20000 });
  const changedNothing = !reply.isForeign && (reply.status < 500 || ["not_applied", "loading"].includes(reply.body.code));
  if (reply.ok || (changedNothing && !earlier)) forget(write);
  if (reply.ok && !isRepeat(reply)) overtake(write);
  write.problem = sentence(reply.body.detail) + (reply.isForeign ? " It is safe to try again." : "");
  sending.delete(write);
  store();
  dispatchEvent(new Event("written"));
  return reply;
}

/** @type {(write: Write) => void} */
const forget = (write) => void unconfirmed.delete(write.isOvertaken ? write.id : JSON.stringify(write.request));

/** @type {(reply: Reply) => boolean} */
const isRepeat = ({ body, headers }) => body.again || headers.has("X-Page-Replayed");

// report shows the outcome of a change. What it says about the nodes comes from the response, which for a repeat describes the past.
/** @type {(reply: Reply, title: string, describe?: (body: any) => string) => void} */
export function report(reply, title, describe = () => `${title}: done.`) {
  const { ok, body } = reply;
  const parts = !ok ? [`${title}: not done.`, sentence(body.detail)] : [
    isRepeat(reply) && "Nothing was changed now, because an earlier request had succeeded. Its result:", describe(body),
    body.nodes && `Confirmed by ${body.nodes < session.members ? `${body.nodes} of ${session.members} nodes` : quantity(body.nodes, "nodes")}.`];
  text($("receipt"), parts.filter(Boolean).join(" "));
  attribute($("receipt"), "class", "line wide" + (ok ? "" : " bad"));
  $("receipt").hidden = false;
  $("receipt").scrollIntoView({ block: "nearest" });
}

/** @type {() => void} */
function store() {
  sessionStorage.setItem(saved, JSON.stringify([...unconfirmed]));
  showUnconfirmed();
}

/** @type {() => void} */
export function showUnconfirmed() {
  $("unconfirmed").hidden = unconfirmed.size === 0 || session.role !== "operator";
  each($("unconfirmed"), [...unconfirmed.values()], (write) => write.id, notice);
}

/** @type {(write: Write) => {root: HTMLElement, show(): void}} */
function notice(write) {
  const state = h("span");
  const retry = h("button", { type: "button", "data-notice": "retry", async click() {
    const reply = await send(write.request, write.title, write.who);
    if (reply.ok) report(reply, write.title);
  } }, "Try again");
  const dismiss = h("button", { type: "button", "data-notice": "dismiss", click() {
    forget(write);
    store();
  } }, "Dismiss");
  return { root: h("li", { class: "line note" }, h("p", {}, h("b", {}, write.title + ": "), state), h("div", { class: "actions" }, retry, dismiss)), show() {
    retry.disabled = dismiss.disabled = sending.has(write);
    retry.hidden = Boolean(write.isOvertaken);
    const problem = write.isOvertaken ? "You have changed the customer since, so it cannot be retried. Check the customer." : write.problem;
    text(state, sending.has(write) ? "waiting for the node…" : `not confirmed. ${problem}`);
  } };
}
