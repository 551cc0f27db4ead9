// What is wrong, in words: what it is, what it means, what to do, and where the runbook says more. Worst first.

import { number } from "./dom.js";

// names lists some of them, as people do.
export function names(list, most = 6) {
  const shown = list.slice(0, most);
  if (list.length > most) shown.push(`${list.length - most} more`);
  return shown.length < 2 ? shown.join("") : shown.slice(0, -1).join(", ") + " and " + shown.at(-1);
}

// visible is a key without what nobody sees. Clients choose keys, and could turn the line around that names one.
export const visible = (key) => key.replace(/[\p{Cc}\p{Cf}]/gu, "�");

// quoted is a key within a sentence: clients could write sentences, too.
const quoted = (key) => `“${visible(key.length > 40 ? key.slice(0, 40) + "…" : key)}”`;

// ago is a duration.
export function ago(ms) {
  const s = Math.max(0, Math.round(ms / 1000));
  return s < 120 ? `${s} s` : s < 7200 ? `${Math.round(s / 60)} min` : `${Math.round(s / 3600)} h`;
}

const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1) + ".";

// wrong looks at everything that is known. Each finding has an id, by which the page knows since when it is so, and a tone: bad,
// note, or none for what is as it should be. One with after (ms) is told only when it has lasted so long. lost: for how long
// it has been so already.
export function wrong(s) {
  const list = [];
  const say = (id, tone, text, todo, alert, more) => list.push({ id, tone, text, todo, alert, ...more });
  if (!s.answers) {
    say("silent", "bad", "This node is not responding.", "Check that it is running and that you can reach its host. Every other node serves this page too.", "OpenClawNodeDown");
    return list;
  }
  if (!s.ready) notReady(s, say);
  if (s.cluster) {
    members(s, say);
    strict(s, say);
    refill(s, say);
    stores(s, say);
    denials(s, say);
    limits(s, say);
  }
  return list;
}

const alone = (s) => s.state === "no_majority";

// notReady says what /readyz says: first what is wrong, then what to do.
function notReady(s, say) {
  const [what, ...todo] = s.reason.split("; ");
  if (todo.length === 0 && ["joining", "syncing", "restoring", "no_majority"].includes(s.state))
    todo.push("startup normally takes a few seconds", "if it takes longer, check that its --join, gossip key and cluster name match those of the other nodes");
  else if (s.state === "other_limits")
    todo.push("it keeps enforcing its previous limits", "if it runs an older version than the other nodes, upgrade it");
  else if (alone(s))
    todo.splice(0, todo.length - 1, "once a key has used up its tokens, its requests are denied", "send traffic to another region",
      "if the missing nodes are running, repair the network and do not restart anything", "if they are down, start them with their disks"); // the last one stays: how to forget them
  say("ready", "bad", sentence(what), todo.map(sentence).join(" "), alone(s) ? "OpenClawClusterSplit" : "", { lost: alone(s) ? longest(s) : 0 });
}

const longest = (s) => Math.max(0, ...(s.members ?? []).map((m) => m.lost_ms ?? 0)); // a member may have come between two calls

// where names members, and their regions if nobody else is there.
function where(s, gone) {
  const regions = [...new Set(s.members.filter((m) => gone.includes(m.node)).map((m) => m.region))];
  return s.members.some((m) => regions.includes(m.region) && !gone.includes(m.node)) ? names(gone) : `Region${regions.length > 1 ? "s" : ""} ${names(regions)} (${names(gone)})`;
}

function strict(s, say) {
  const denying = s.limits.filter((l) => l.strict && !l.inShadow).map((l) => l.name);
  if (denying.length > 0 && !s.cluster.coordinator)
    say("strict", "bad", `This node reaches no leader of strict limits, so it denies all requests to ${names(denying)}.`,
      s.cluster.strict_unavailable?.replace(/^.*?, because (.*)/, "The reason is that $1.").replace(/(run: .*)\.$/, "$1") ?? "Start the missing members or repair the network.",
      "OpenClawStrictUnavailable", { after: 3000 }); // a takeover is shorter
  const withDisk = (state) => s.members.filter((m) => m.disk === state).map((m) => m.node), failing = withDisk("failing"), lagging = withDisk("slow");
  if (failing.length > 0)
    say("disk-failing", "bad", `${names(failing)} cannot write to disk, and cannot vote on strict limits.`, "Free or repair the disk before you stop another voter.", "OpenClawJournalFailing");
  if (lagging.length > 0)
    say("disk-slow", "note", `Syncs to disk take a second or more on ${names(lagging)}.`, "Repair the disk before you stop another voter, or strict requests may time out.", "OpenClawStrictDiskSlow");
}

function members(s, say) {
  const gone = s.members.filter((m) => m.state !== "alive" && !m.never_votes && !m.stopped), cut = gone.filter((m) => m.witness), silent = gone.filter((m) => !m.witness).map((m) => m.node);
  const stopped = s.members.filter((m) => m.stopped).map((m) => m.node);
  if (stopped.length > 0)
    say("stopped", "note", `${where(s, stopped)}: stopped.`, "If this is not a restart, start the node, replace it, or lower gossip.voters.", "OpenClawMemberStopped");
  if (cut.length > 0)
    say("link", "note", `This node cannot reach ${names(cut.map((m) => m.node))}, but ${cut[0].witness} can. A network link has failed, not a node.`,
      "No data is lost, because other nodes relay the updates. Check that the gossip port is open between these nodes for UDP and TCP, in both directions.", "OpenClawLinkFailing", { lost: longest(s), after: 6000 }); // what others say is a little older
  if (silent.length > 0 && !alone(s))
    say("members", "note", `${where(s, silent)}: unreachable.${slow(s).length ? "" : " The remaining nodes refill at the full rate."}`,
      "If a node is still running, repair the network and do not restart anything. If it crashed, start it. Use Forget only for nodes that are permanently gone.",
      "OpenClawMembersMissing", { lost: longest(s) });
  if (s.ready && s.members.length === 1 && s.stats.join.length > 0)
    say("founded", "note", `This node is the only member, although it is configured to join ${names(s.stats.join)}.`,
      "If a cluster already exists, this node has formed a second cluster and admits the full limits on its own. Check that its gossip key and cluster name match those of the other nodes, and open the gossip port for UDP and TCP.", "OpenClawClusterSplit");
  const late = s.members.filter((m) => m.state === "alive" && m.lag_ms > 5000).map((m) => m.node);
  if (late.length > 0) say("lag", "note", `Replication to ${names(late)} is lagging.`, "Check for packet loss, a saturated link, or a peer that is short of CPU.", "OpenClawLinkFailing");
  const here = s.members.filter((m) => m.state === "alive").sort((a, b) => a.clock_skew_ms - b.clock_skew_ms);
  const two = here.length === 2; // then nobody can tell whose clock is right
  const off = Math.abs(two ? here[1].clock_skew_ms - here[0].clock_skew_ms : here[Math.floor(here.length / 2)]?.clock_skew_ms);
  if (off > 500)
    say("skew", "note", two ? `The clocks of ${names(here.map((m) => m.node))} are ${ago(off)} apart.` : `This machine’s clock is off by ${ago(off)}.`,
      "Check time synchronization (NTP).", "OpenClawClockSkew");
}

const slow = (s) => s.limits.filter((l) => !l.window && l.refill < 0.95 * l.refill_rate);

function refill(s, say) {
  if (s.cluster.refill_paused)
    return say("paused", "bad", "Refill is paused on this node. Once its buckets are empty, it denies requests.", "Click “Resume refill” below.", "OpenClawTokenBucketRefillLow");
  const low = slow(s);
  const missing = s.members.some((m) => m.state !== "alive" && !m.never_votes);
  if (low.length > 0 && s.ready) // else that is why
    say("refill", missing ? "" : "note", `Refill is slow: ${names(low.map((l) => `${l.name} ${number((100 * l.refill) / l.refill_rate)} %`), 4)}.`,
      missing ? "The share of the unreachable members is missing. The rate recovers when they return." : "This node is short of CPU, or another node has just rejoined.",
      missing ? "" : "OpenClawTokenBucketRefillLow", { after: 6000 });
}

// called is a store as people call it.
export const called = (store) => ({ kv: "Cloudflare KV", redis: "Redis", disk: "the disk" })[store] ?? store;

function stores({ ready, cluster: { store, time_ms: now }, stats }, say) {
  const [first, second] = stats.stores.map(called);
  const most = 6000 * stats.snapshot_every; // ms
  const age = store.last_snapshot ? now - Date.parse(store.last_snapshot) : 0;
  if (most > 0 && (age > most || (!store.last_snapshot && ready))) // a node that starts has nothing to store
    say("snapshot", "bad", age ? "The latest snapshot is too old. If all nodes crash now, usage since that snapshot is lost." : "There is no snapshot yet. If all nodes crash now, all usage is lost.",
      `Do not restart this node, because recent usage is only in memory. Check that ${store.fallback_active ? `${first} or ${second}` : first} accepts writes.`, "OpenClawSnapshotTooOld", age ? { lost: age } : { after: most });
  else if (store.fallback_active)
    say("fallback", "note", `${sentence(first + " is failing or still catching up")} Snapshots go to ${second}. Requests are not affected.`, `Repair ${first} or wait for it to recover. The data in ${second} is then copied back automatically.`, "OpenClawStoreFallbackActive");
}

// denials is one notice for all limits that the denial log has lately. A shadow limit has only blocked customers there, which are not its doing.
function denials(s, say) {
  const limitOf = (row) => s.limits.find((l) => l.name === row.limit && !l.inShadow);
  const rows = (s.denials?.denials ?? []).filter((row) => row.recent && !row.shadow && limitOf(row));
  if (rows.length === 0) return;
  const denying = [...new Set(rows.map(limitOf))], named = (list) => names(list.map((l) => l.name), 4);
  const keys = new Set(rows.filter((row) => row.key && limitOf(row).keys?.length).map((row) => quoted(row.key)));
  const short = denying.filter((l) => l.refused > 0.1 && rows.some((row) => row.limit === l.name && row.reason === "rate_limited"));
  const stopped = short.filter((l) => !l.window && l.refill < 0.2 * l.refill_rate);
  const empty = short.filter((l) => !l.count_when && l.chain_live > 1 && l.chain_dry === l.chain_live && !stopped.includes(l));
  const todo = [
    stopped.length && `The refill of ${named(stopped)} has almost stopped on this node; see above.`,
    empty.length && `All buckets of ${named(empty)} that are in use are empty. If the traffic is legitimate, raise ${empty.length > 1 ? "their" : "its"} ${[...new Set(empty.map((l) => (l.window ? "capacity" : "refill_rate")))].join(" or ")}.`,
  ].filter(Boolean).join(" ");
  say("refused", todo ? "note" : "", `${named(denying)} ${denying.length > 1 ? "are" : "is"} denying requests${keys.size ? " for " + names([...keys], 3) : ""}.`,
    todo || "Click a key in the denial log, or look up a customer below, to see why.",
    empty.length ? "OpenClawTokenBucketEmpty" : "OpenClawTokenBucketRejectionSpike", { after: 3000 });
}

function limits(s, say) {
  if (s.stats.file_error)
    say("file", "note", `The config file could not be loaded, so the previous config remains active: ${s.stats.file_error}.`, "Correct the file and save it.", "OpenClawReloadFailed");
  for (const problem of s.stats.jwt_problems ?? [])
    say("jwt " + problem.slice(0, 80), "note", `JSON Web Tokens: ${visible(problem)}.`, "Users whose tokens do not count are limited as anonymous, without their plans and blocks.", "OpenClawJWTMismatch");
  const drift = s.limits.filter((l) => l.drift).map((l) => l.name);
  if (drift.length > 0)
    say("drift", "note", `This node’s config file differs from the active limits: ${names(drift)}.`, "Copy the latest file to this node. If this file is the latest, raise its version and reload.", "OpenClawConfigDrift", { after: 10000 });
  if (!s.stats.failover && s.limits.some((l) => l.backup > 0))
    say("backup", "", "Backup buckets are admitting some requests for keys whose buckets are empty.", "They activate automatically while refill is stopped. Use the button below to enable them while refill is running.", "");
  if (s.stats.failover) say("failover", "note", "Backup buckets are enabled. They admit requests in addition to the limits.", "They are disabled automatically after an hour.", "");
}
