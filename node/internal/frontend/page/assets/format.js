// Numbers, rates and times as text.

import { number } from "./dom.js";

// few shows a digit behind the point where it matters.
export function few(x) {
  const round = Math.round(10 * x) / 10;
  return number(round, round < 10 && round % 1 ? 1 : 0);
}

/**
 * unitFor returns the singular of a common unit if the amount is 1. Other units are names from the config, and stay as they are.
 * @type {(amount: number, unit: string) => string}
 */
export const unitFor = (amount, unit) => (amount === 1 ? unit.replace(/\b(token|request|call|credit|byte|cent|second|message|segment|denial|node)s$/, "$1") : unit);

/** @type {(amount: number, unit?: string) => string} */
export const quantity = (amount, unit = "") => `${number(amount)} ${unitFor(Math.round(amount), unit)}`.trim();

// rate shows tokens per second in a unit in which a slow rate does not round to 0.
export function rate(perSecond) {
  const [unit, seconds] = [["s", 1], ["m", 60], ["h", 3600]].find(([, n]) => perSecond * n > 0.999 || !perSecond) ?? ["d", 86400];
  return `${Number((perSecond * seconds).toPrecision(3)).toLocaleString("en", { maximumFractionDigits: 9 })}/${unit}`;
}

// exactRate is the configured refill rate of a limit. It prefers whole tokens, because the node writes 3/h as 0.05/m.
export function exactRate(l) {
  const scaled = rate(l.refill_rate);
  if (l.rate.startsWith("0.") && !scaled.includes(".")) return scaled;
  return l.rate.includes("/") ? l.rate : l.rate + "/s";
}

// duration shows a wait in its two largest units.
export function duration(ms) {
  const s = Math.max(1, Math.ceil(ms / 1000));
  const parts = [[s / 86400, "d"], [(s / 3600) % 24, "h"], [(s / 60) % 60, "min"], [s % 60, "s"]].map(([n, unit]) => [Math.floor(n), unit]);
  const first = parts.findIndex(([n]) => n);
  return parts.slice(first, first + 2).filter(([n]) => n).map((p) => p.join("\u00a0")).join(" ");
}

export const date = (time) => new Date(time).toLocaleString("en-GB", { day: "numeric", month: "short", year: "numeric", hour: "2-digit", minute: "2-digit", timeZoneName: "short" });

// timeOfDay adds the date if the time, which is age ms ago, could be mistaken for a more recent one.
export const timeOfDay = (time, age = 0) => (age > 12 * 3600e3 ? date(time) : new Date(time).toLocaleTimeString("en-GB", { timeZoneName: "short" }));

/** @type {(limit: {count_when?: string}) => string} */
export const lockedWord = (limit) => (limit.count_when ? "banned" : "locked");

// conditions says to which requests a limit applies, or "" if it applies to all.
export const conditions = ({ when, unless }) =>
  [when?.length && `Applies only to: ${when.join(", or ")}.`, unless?.length && `Does not apply to: ${unless.join(", or ")}.`].filter(Boolean).join(" ");

/** @type {(a: string, b: string) => boolean} */
export const same = (a, b) => a.toLowerCase() === b.toLowerCase(); // key names ignore case

/** @type {(limit: {keys?: string[]} | undefined, name: string) => boolean} */
export const hasKey = (limit, name) => Boolean(limit?.keys?.some((key) => same(key, name)));
