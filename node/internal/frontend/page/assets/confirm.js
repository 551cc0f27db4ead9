// The dialog that confirms a change.

import { ask } from "./api.js";
import { h, text } from "./dom.js";

const $ = (id) => document.getElementById(id);
const savedActor = "openclaw-actor";

let current; // the ID of the confirmation that the dialog shows

// A header value is a string of bytes. Without this, fetch rejects most names that are not English.
const utf8 = (s) => String.fromCharCode(...new TextEncoder().encode(s.replace(/\p{Cc}/gu, "")));

// confirm describes a change, and makes it once the user agrees. All attempts of one confirmation have the same ID.
//
//   title, consequence  what the dialog says
//   verb                the label of its button; default: the title
//   fields              [label, control] pairs
//   audited             asks for the user's name, for the audit log
//   request(id)         returns {path, method, headers, body}
//   forcible            a 409 can be overridden with ?force=true
//   done(body)          is called after the change
export function confirm({ title, consequence, verb = title, fields = [], audited = false, request, forcible = false, done }) {
  const dialog = $("sure"), refusal = $("sure-refusal"), actor = $("actor"), [cancel, go] = dialog.querySelectorAll("button");
  const id = (current = "page-" + [...crypto.getRandomValues(new Uint32Array(4))].map((n) => n.toString(16).padStart(8, "0")).join("")); // randomUUID needs TLS
  const opened = performance.now();
  let force = "", busy = false;
  text($("sure-title"), title + "?");
  text($("sure-text"), consequence);
  text(go, verb);
  $("sure-fields").replaceChildren(...fields.map(([label, control]) => h("label", { class: "field" }, label, control)));
  actor.value = sessionStorage.getItem(savedActor) ?? "";
  actor.parentElement.hidden = !audited;
  refusal.hidden = true;
  go.disabled = false;
  cancel.onclick = () => dialog.close();
  go.onclick = (e) => e.detail < 2 || performance.now() - opened > 500; // the double click that opened the dialog must not confirm it
  dialog.querySelector("form").onsubmit = async (e) => {
    e.preventDefault();
    if (busy) return;
    go.disabled = busy = true;
    const { path, method = "POST", headers = {}, body } = request(id), name = actor.value.trim();
    if (audited) sessionStorage.setItem(savedActor, name);
    if (audited && name) headers["X-Actor"] = utf8(name);
    const reply = await ask(path + force, { method, headers, body })
      .catch(() => ({ body: { detail: "The node did not respond, so the change may or may not have been made. It is safe to try again from this dialog." } }));
    if (reply.ok) done(reply.body);
    if (id !== current) return;
    if (reply.ok) return dialog.close();
    go.disabled = busy = false;
    text(refusal, reply.body.detail);
    refusal.hidden = false;
    if (reply.status === 409 && forcible) {
      force = "?force=true";
      text(go, verb + " anyway");
    }
  };
  dialog.showModal();
  (fields[0]?.[1] ?? cancel).focus();
}
