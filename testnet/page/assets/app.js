// The page of a testnet: it shows what /events says, and sends what people do to /do.

import { Header } from "./header.js";
import { WorldMap } from "./map.js";
import { Limits } from "./limits.js";
import { Switches } from "./switches.js";
import { Node } from "./node.js";
import { Buckets } from "./buckets.js";
import { Log } from "./log.js";
import { Stores } from "./stores.js";
import { Traffic } from "./traffic.js";
import { Why } from "./why.js";
import { fold } from "./fold.js";
import { keys } from "./keys.js";

const $ = (id) => document.getElementById(id);

const header = new Header(document.querySelector("header"));
let views = []; // what shows the state
let state = null;
let connected = false;

// act sends a command. What is refused is said, and nothing else changes.
async function act(command) {
  let problem = null;
  try {
    const reply = await fetch("/do", {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(command),
    });
    if (!reply.ok) problem = (await reply.json()).detail;
  } catch {
    problem = "The testnet did not respond, so the command may or may not have been applied. Is openclaw-testnet still running?";
  }
  if (problem) say(problem);
}

let quiet = 0;
function say(problem) {
  const toast = $("toast");
  toast.textContent = problem;
  toast.hidden = false;
  clearTimeout(quiet);
  quiet = setTimeout(() => (toast.hidden = true), 8000);
}

function greet(hello) {
  if (views.length > 0) return location.reload(); // the testnet is another one now
  const node = new Node($("node"), hello, act);
  const log = new Log($("log"));
  document.body.classList.toggle("many", hello.limits.length > 4);
  const limits = new Limits($("limits"), hello, log);
  views = [
    new WorldMap($("map"), hello, act, node),
    limits,
    new Switches($("switches"), hello, act),
    new Stores($("stores")),
    new Buckets($("buckets"), hello),
    new Traffic($("traffic")),
    new Why($("why")),
    node,
    log,
    header,
  ];
  keys($("keys"), hello, act, () => state);
}

const tell = (name, data) => views.forEach((v) => v[name]?.(data));

function listen() {
  const events = new EventSource("/events");
  const on = (name, does) => events.addEventListener(name, (e) => does(JSON.parse(e.data)));
  on("hello", (m) => {
    connected = true;
    greet(m);
  });
  on("points", (p) => tell("points", p));
  on("log", (l) => tell("log", l));
  on("state", (s) => {
    state = s;
    tell("show", s);
    document.body.dataset.live = "yes";
  });
  events.onerror = () => {
    document.body.dataset.live = "no";
    header.disconnected(connected);
    if (events.readyState === EventSource.CLOSED) setTimeout(listen, 3000); // refused: the browser alone would not try again
  };
}

$("filter").addEventListener("input", ({ target }) => {
  for (const e of document.querySelectorAll("#limits > *, #buckets > *")) e.hidden = !e.dataset.name.includes(target.value.trim().toLowerCase());
});
$("repair").addEventListener("click", () => act({ do: "repair" }));
$("help").addEventListener("click", () => $("keys").showModal());
fold($("log"), 10);
fold($("limits"), 4);
fold($("buckets"), 8);
listen();
