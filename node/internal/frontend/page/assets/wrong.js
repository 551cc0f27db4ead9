// What is wrong, in words: what it is, what it means, what to do, and where the runbook says more. Worst first.

import { number } from "./dom.js";

// names lists some of them, as people do.
export function names(list, most = 6) {
  const shown = list.slice(0, most);
  if (list.length > most) shown.push(`${list.length - most} more`);
  return shown.length < 2 ? shown.join("") : shown.slice(0, -1).join(", ") + " and " + shown.at(-1);
}

// visible is a key without what nobody sees. Clients choose keys, and could turn the line around that names one.
// A joiner stays where it is part of the spelling: in a script that has them, and in an emoji.
export const visible = (key) => key.replace(/(?<=[\p{sc=Arab}\p{sc=Syrc}\p{M}\p{ExtPict}\p{EMod}])([\u200c\u200d])|[\p{Cc}\p{Cf}]/gu, (_, joiner) => joiner ?? "�");

// quoted is a key within a sentence: clients could write sentences, too.
const quoted = (key) => `“${visible(key.length > 40 ? key.slice(0, 40) + "…" : key)}”`;

// ago is a duration.
export function ago(ms) {
  const s = Math.max(0, Math.round(ms / 1000));
  return s < 120 ? `${s} s` : s < 7200 ? `${Math.round(s / 60)} min` : `${Math.round(s / 3600)} h`;
}

// capitalized leaves names such as eu-1 and gossip.voters as they are.
const capitalized = (text) => text.replace(/^[a-z](?![a-z]*[-.\d_])/, (first) => first.toUpperCase());

// sentence adds no period to a command that is there to be copied.
export const sentence = (text = "") => capitalized(text) + (/^$|\.$|run: /.test(text) ? "" : ".");

const tones = { critical: "bad", warning: "note", info: "note" };

// wrong lists the findings of all nodes, and adds what only the page measures: the traffic. Each entry has an id, by which the page knows since when it
// is so, and a tone: bad, note, or none for what is as it should be. One with after (ms) is told only when it has lasted so long. lost: for how
// long it has been so already.
export function wrong(s) {
  const list = [];
  const say = (id, tone, text, todo, alert, more) => list.push({ id, tone, text, todo, alert, ...more });
  const sayFinding = (f) => say(f.id + (f.reported_by?.[0] ?? ""), tones[f.severity], sentence(f.problem), sentence(f.action), f.alert,
    { lost: f.age_ms, from: f.reported_by && names(f.reported_by, 20) });
  if (s.error) {
    say("error", "bad", s.error, "The page keeps trying. What it shows may be out of date.", "", { quotesKeys: true });
    return list;
  }
  if (!s.answers) {
    say("silent", "bad", "This node is not responding.", "Check that it is running and that you can reach its host. Every other node serves this page too.", "OpenClawNodeDown");
    return list;
  }
  const findings = s.status?.findings ?? s.cluster?.findings ?? [];
  const details = s.cluster ? { config_rejected: s.stats.file_error, jwt: s.stats.jwt_problems?.join("; ") } : {}; // only the operator token can read these
  for (const f of findings) {
    const isRepeated = f.action && findings.find((first) => first.action?.endsWith(f.action)) !== f;
    const detail = (f.reported_by?.includes(s.status.node) ?? true) && details[f.id];
    sayFinding({ ...f, action: detail ? `Reason: ${visible(detail)}.` : isRepeated ? "The advice above applies here too." : f.action });
  }
  // Without a token, there is only /readyz.
  if (findings.length === 0 && (s.reason || s.strict)) sayFinding({ id: "ready", problem: s.reason || s.strict, ...s.finding, severity: "critical" });
  if (s.status?.missing.length)
    say("missing", s.status.verdict === "ok" ? "" : "note", `No report from ${names(s.status.missing.map((m) => `${m.node} (${m.reason.replace("_", " ")})`), 20)}.`,
      "If such a node is running, open its own status page.", "", { isUndated: true });
  if (s.cluster) {
    refill(s, say);
    denials(s, say);
    backup(s, say);
  }
  return list;
}

function refill(s, say) {
  const low = s.limits.filter((l) => !l.window && l.refill < 0.95 * l.refill_rate);
  const missing = s.members.some((m) => m.state !== "alive" && !m.never_votes);
  if (low.length > 0 && s.ready && !s.cluster.refill_paused) // else that is why
    say("refill", missing ? "" : "note", `Refill is slow: ${names(low.map((l) => `${l.name} ${number((100 * l.refill) / l.refill_rate)} %`), 4)}.`,
      missing ? "The share of the unreachable members is missing. The rate recovers when they return." : "This node is short of CPU, or another node has just rejoined.",
      missing ? "" : "OpenClawTokenBucketRefillLow", { after: 6000 });
}

// denials is one notice for all limits that the denial log has lately. The denial of a blocked customer is no limit's doing.
function denials(s, say) {
  const limitOf = (row) => s.limits.find((l) => l.name === row.limit);
  const rows = (s.denials?.denials ?? []).filter((row) => row.recent && !row.shadow && row.reason !== "blocked" && limitOf(row));
  if (rows.length === 0) return;
  const denying = [...new Set(rows.map(limitOf))], named = (list) => names(list.map((l) => l.name), 4);
  const keys = new Set(rows.filter((row) => row.key && limitOf(row).keys?.length).map((row) => quoted(row.key)));
  const short = denying.filter((l) => l.refused > 0.1 && rows.some((row) => row.limit === l.name && row.reason === "rate_limited"));
  const stopped = short.filter((l) => !l.window && l.refill < 0.2 * l.refill_rate);
  const isWhole = (l) => !(s.cluster.policies?.[l.on_partition]?.speed < 1); // otherwise the fault is to blame, and not the size
  const empty = short.filter(isWhole).filter((l) => !l.count_when && l.chain_live > 1 && l.chain_dry === l.chain_live && !stopped.includes(l));
  const todo = [
    stopped.length && `The refill of ${named(stopped)} has almost stopped on this node; see above.`,
    empty.length && `All buckets of ${named(empty)} that are in use are empty. If the traffic is legitimate, raise ${empty.length > 1 ? "their" : "its"} ${[...new Set(empty.map((l) => (l.window ? "capacity" : "refill_rate")))].join(" or ")}.`,
  ].filter(Boolean).join(" ");
  say("refused", todo ? "note" : "", `${named(denying)} ${denying.length > 1 ? "are" : "is"} denying requests${keys.size ? " for " + names([...keys], 3) : ""}.`,
    todo || "Click a key in the denial log, or look up a customer below, to see why.",
    empty.length ? "OpenClawTokenBucketEmpty" : "OpenClawTokenBucketRejectionSpike", { after: 3000, quotesKeys: true });
}

function backup(s, say) {
  if (!s.stats.failover && s.limits.some((l) => l.backup > 0))
    say("backup", "", "Backup buckets are admitting some requests for keys whose buckets are empty.", "They activate automatically while refill is stopped. Use the button below to enable them while refill is running.", "");
}
