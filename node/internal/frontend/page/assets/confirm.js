// The dialog that confirms a change.

import { ask } from "./api.js";
import { h, text } from "./dom.js";
import { isUnconfirmed, report, savedActor, send, unconfirmedFor } from "./writes.js";
import { sentence } from "./wrong.js";

/**
 * @typedef {object} Change
 * @property {string} title
 * @property {string} [who] the customer
 * @property {string} consequence
 * @property {string | false} [warning]
 * @property {string} [verb] labels the button; default: the title
 * @property {[string, HTMLElement][]} [fields] labels and controls
 * @property {(isForced: boolean) => import("./writes.js").Request} request
 * @property {boolean} [forcible] a 409 can be overridden
 * @property {(body: any) => string} [receipt] describes the result; only a change to a customer has one
 * @property {() => void} [done] is called after a change to the node
 * @property {() => string} [summary] names the change with its amount; default: the title
 */

const $ = (id) => document.getElementById(id);
const dialog = $("sure"), [cancel, go] = dialog.querySelectorAll("button");

let current; // the change that the dialog shows

/** @type {(id: string, message?: string | false) => void} */
function say(id, message) {
  text($(id), message || "");
  $(id).hidden = !message;
}

// showSent keeps a change that may have been made from being edited or “canceled”.
/** @type {(isSent: boolean, verb: string) => void} */
function showSent(isSent, verb) {
  $("sure-fields").disabled = isSent;
  text(cancel, isSent ? "Close" : "Cancel");
  text(go, verb);
  $("sure-sent").hidden = !isSent;
}

// confirm describes a change, and makes it once the user agrees. describeNow describes it anew, by the latest data.
/** @type {(change: Change, describeNow?: () => Change) => void} */
export function confirm(change, describeNow = () => change) {
  const { title, who = "", consequence, warning, verb = title, fields = [], receipt, summary = () => title } = change, opened = performance.now();
  let isForced = false;
  current = change;
  text($("sure-title"), title + "?");
  text($("sure-text"), consequence);
  const earlier = unconfirmedFor(who).map((name) => `“${name}” is not confirmed, and may have been done. The same change only retries it, and any other is made as well.`);
  say("sure-warning", [...earlier, warning].filter(Boolean).join(" "));
  say("sure-refusal");
  $("sure-fields").replaceChildren(...fields.map(([label, control]) => h("label", { class: "field" }, label, control)));
  $("actor").value = sessionStorage.getItem(savedActor) ?? "";
  $("actor").parentElement.hidden = !receipt;
  showSent(false, verb);
  go.disabled = false;
  $("sure-fields").oninput = () => { // consent was for the earlier values
    isForced = false;
    showSent(false, verb);
  };
  go.onclick = (e) => e.detail < 2 || performance.now() - opened > 500; // the double click that opened the dialog must not confirm it
  dialog.querySelector("form").onsubmit = async (e) => {
    e.preventDefault();
    if (go.disabled) return;
    if (!$("sure-fields").disabled && describeNow().consequence !== consequence) {
      confirm(describeNow(), describeNow);
      return say("sure-refusal", "The customer has changed since you opened this dialog. Nothing was sent.");
    }
    go.disabled = true;
    showSent(true, go.textContent);
    say("sure-refusal");
    if (receipt) sessionStorage.setItem(savedActor, $("actor").value.trim());
    const request = change.request(isForced), name = summary();
    const reply = await (receipt ? send(request, name, who) : ask(request.path, { method: "POST" }));
    const isOpen = dialog.open && current === change, isUnknown = receipt ? isUnconfirmed(request) : reply.isForeign;
    if (reply.ok) change.done?.();
    if (reply.ok && isOpen) dialog.close();
    if (reply.ok ? receipt : !isOpen && !isUnknown) report(reply, name, receipt);
    if (reply.ok || !isOpen) return;
    isForced ||= Boolean(change.forcible) && reply.status === 409 && !isUnknown;
    go.disabled = false;
    showSent(isUnknown, isUnknown ? "Try again" : verb + (isForced ? " anyway" : ""));
    say("sure-refusal", sentence(reply.body.detail) + (reply.isForeign ? " The change may or may not have been made. It is safe to try again." : ""));
  };
  if (!dialog.open) dialog.showModal();
  (fields[0]?.[1] ?? cancel).focus();
}

cancel.onclick = () => dialog.close();
addEventListener("hashchange", () => dialog.close()); // its customer is no longer shown
