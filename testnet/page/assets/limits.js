// One card a limit: what each region offers now, the last two minutes of it, and what was admitted
// against ideal buckets.

import { attribute, clock, h, number, svg, text } from "/page/dom.js";
import { compact, inView } from "./many.js";
import { Table } from "./table.js";
import { percent, perSecond, plural } from "./words.js";

const shown = 120; // seconds
const dashes = [[], [9, 4], [2, 3], [12, 3, 2, 3]]; // by region: colour is not the only difference

const dark = matchMedia("(prefers-color-scheme: dark)");

export class Limits {
  constructor(root, hello, log) {
    this.hello = hello;
    this.past = log;
    this.history = [];
    this.cards = hello.limits.map((limit, i) => this.card(limit, i));
    root.replaceChildren(...this.cards.map((c) => c.root));
    this.colours();
    dark.onchange = () => this.colours();
  }

  card(limit, i) {
    const c = { tiles: [] };
    const tiles = h("div", { class: "tiles" });
    this.hello.regions.forEach((region, r) => {
      const t = { rate: h("b", { class: "rate" }), share: h("span", { class: "share" }) };
      t.root = h("div", { class: "tile", "data-limit": limit.name, "data-region": region },
        h("span", { class: "region-name ink" + (r % 6) }, swatch(r), region), h("span", { class: "figure" }, t.rate, limit.window ? "" : " /" + period(limit).name), t.share);
      tiles.append(t.root);
      c.tiles.push(t);
    });
    c.hover = h("span", { class: "hover" });
    c.chart = h("div", { class: "chart", role: "img",
      "aria-label": `${limit.window ? "Remaining quota" : "Refill rate"} of ${limit.name} in each region over the last two minutes. The latest values are shown above.` });
    c.sum = { admitted: h("span"), ratio: h("b"), minute: h("b"), over: h("b"), backup: h("b") };
    c.peak = h("span", {}, "peak excess: ", c.sum.over);
    c.peak.title = "the most that one customer was ahead of the ideal node";
    c.peak.hidden = limit.in_flight;
    c.decisions = h("p", { class: "sum decisions" });
    c.plans = new Table(["Plan", "Limit", "#Admitted", "#Ideal", ...(limit.in_flight ? [] : ["#Peak excess"])]);
    c.remark = h("p", { class: "aside" });
    tiles.hidden = c.chart.hidden = limit.unlimited || limit.capacity === 0;
    c.sums = h("p", { class: "sum" }, c.sum.admitted, h("span", {}, c.sum.ratio, " of ideal, last minute ", c.sum.minute),
      c.peak, limit.backup ? h("span", {}, "from backup buckets: ", c.sum.backup) : "");
    c.root = h("article", { class: "limit", "aria-label": "limit " + limit.name, "data-name": limit.name },
      h("h3", {}, limit.name, " ", h("span", { class: "policy" }, limit.policy), h("small", {}, terms(limit)), c.hover),
      tiles, c.chart, c.decisions, c.sums, c.plans.root, c.remark);
    return c;
  }

  plot(c, limit, index) {
    const regions = this.hello.regions;
    const colour = (name) => () => this.palette[name];
    const axis = { stroke: colour("muted"), grid: { stroke: colour("grid"), width: 1 }, ticks: { show: false }, font: "11px system-ui, sans-serif" };
    const options = {
      width: Math.max(120, c.chart.clientWidth), height: tall(), legend: { show: false }, padding: [index === 0 ? 16 : 6, 12, 0, 0],
      cursor: { sync: { key: "limits" }, y: false, drag: { x: false, y: false }, points: { show: false } },
      scales: { x: { time: false, range: () => this.span() }, y: { range: [0, full(limit) * period(limit).seconds * 1.12] } },
      axes: [
        { ...axis, size: 22, space: 60, incrs: [10, 20, 30, 60], values: (_, list) => list.map((t) => (t < 0 ? "" : clock(t))) },
        { ...axis, size: 42, space: 26, values: (_, list) => list.map((v) => compact.format(v)) },
      ],
      series: [
        {},
        { stroke: colour("muted"), width: 1, dash: [3, 3], points: { show: false } },
        ...regions.map((_, r) => ({ stroke: colour("region" + (r % 6)), width: r === 0 ? 2.5 : 2, dash: dashes[r % 4], points: { show: false } })),
      ],
      hooks: { draw: [(u) => this.marks(u, index)], setCursor: [(u) => this.hover(c, u)] },
    };
    this.palette ??= palette();
    const u = new uPlot(options, [[], [], ...regions.map(() => [])], c.chart);
    new ResizeObserver(() => {
      if (c.chart.clientWidth > 0 && c.chart.clientWidth !== u.width) u.setSize({ width: c.chart.clientWidth, height: tall() });
    }).observe(c.chart);
    return u;
  }

  colours() {
    this.palette = palette();
    for (const c of this.cards) c.plot?.redraw(false);
  }

  now() {
    return this.history.length ? this.history[this.history.length - 1].t : 0;
  }

  // span is the time to show: all of a young testnet, then the last of it.
  span() {
    return [Math.max(0, this.now() - shown), Math.max(30, this.now())];
  }

  points(news) {
    this.history = this.history.concat(news).filter((p) => p.t >= news[news.length - 1].t - shown - 2);
    this.cards.forEach((c, i) => {
      if (c.chart.hidden || !inView(c.root)) return;
      const limit = this.hello.limits[i], { seconds } = period(limit);
      const data = [this.history.map((p) => p.t), this.history.map(() => full(limit) * seconds)];
      this.hello.regions.forEach((_, r) => data.push(this.history.map((p) => p.rates[i][r] && p.rates[i][r] * seconds)));
      c.plot ??= this.plot(c, limit, i);
      c.plot.setData(data);
    });
  }

  // marks draws a line where something was done, and on the first chart says what.
  marks(u, index) {
    const { ctx, bbox } = u;
    const scale = devicePixelRatio;
    let free = -Infinity;
    ctx.save();
    ctx.font = `${11 * scale}px system-ui, sans-serif`;
    ctx.textAlign = "left";
    ctx.textBaseline = "bottom";
    for (const e of this.past.deeds()) {
      if (e.t < this.now() - shown) continue;
      const x = Math.round(u.valToPos(e.t, "x", true));
      ctx.strokeStyle = ctx.fillStyle = this.palette[e.tone === "good" ? "good" : "bad"];
      ctx.lineWidth = scale;
      ctx.setLineDash(e.tone === "good" ? [] : [4 * scale, 3 * scale]);
      ctx.beginPath();
      ctx.moveTo(x, bbox.top - (index === 0 ? 3 * scale : 0));
      ctx.lineTo(x, bbox.top + bbox.height);
      ctx.stroke();
      const width = ctx.measureText(e.text).width;
      const left = Math.min(x - 2 * scale, bbox.left + bbox.width - width);
      if (index === 0 && left > free && width < bbox.width / 2) {
        ctx.fillText(e.text, left, bbox.top - 3 * scale);
        free = left + width + 8 * scale;
      }
    }
    ctx.restore();
  }

  hover(c, u) {
    const i = u.cursor.idx;
    const p = u.cursor.left >= 0 && i != null ? this.history[i] : null;
    const at = this.cards.indexOf(c);
    text(c.hover, p ? `at ${clock(p.t)}: ` + this.hello.regions.map((r, k) => `${r} ${figure(p.rates[at][k], this.hello.limits[at])}`).join(", ") : "");
  }

  show(s) {
    s.limits.forEach((now, i) => {
      const c = this.cards[i], limit = this.hello.limits[i];
      if (c.filled && !inView(c.root)) return;
      c.filled = true;
      now.rates.forEach((v, r) => this.tile(c.tiles[r], v, limit, s.regions[r], now.denies_all[r]));
      const ratio = (a, b) => (b > 0 ? number(a / b, 3) : "–");
      text(c.sum.admitted, `simulated load: admitted ${number(now.admitted)}, ideal ${number(now.ideal)}`);
      text(c.sum.ratio, ratio(now.admitted, now.ideal));
      text(c.sum.minute, ratio(now.minute_admitted, now.minute_ideal));
      text(c.decisions, `all traffic: ${perSecond(now.decisions.allowed)} allowed/s, ${perSecond(now.decisions.denied)} denied/s`);
      c.plans.show((limit.plans ?? []).map((plan, p) => {
        const { admitted, ideal, excess } = now.plans[p];
        return [plan.name, size(plan), number(admitted), number(ideal), ...(limit.in_flight ? [] : [number(excess)])];
      }));
      c.remark.hidden = !now.remark;
      text(c.remark, now.remark);
      text(c.sum.over, plural(now.excess, limit.unit));
      text(c.sum.backup, number(now.backup));
    });
  }

  tile(t, value, limit, region, denies) {
    const share = value === null ? 0 : value / (full(limit) || 1);
    const [word, tone] = denies ? ["denies all", "bad"]
      : value === null ? [region.word === "down" ? "all nodes down" : "no data", "bad"]
      : value < 0 ? ["left, in debt", "note"]
      : limit.window ? ["available", value < 1 ? "note" : "good"]
      : share >= 0.95 ? ["", "good"] : share > 0 ? ["of full rate", share < 0.2 ? "bad" : "note"] : ["▼ stopped", "bad"];
    text(t.rate, figure(denies ? null : value, limit));
    text(t.share, value === null || denies ? word : `${percent(Math.abs(share))} ${word}`);
    attribute(t.root, "class", "tile " + tone);
    attribute(t.root, "data-share", share.toFixed(4));
  }
}

// full is a limit's figure when all is well: of a quota, when nothing is used.
const full = (limit) => (limit.window ? limit.capacity : limit.rate);

// tall is a chart's height: four of them, and what belongs to them, fill a large screen.
const tall = () => (innerWidth >= 1180 ? 100 : 90);

const periods = [{ name: "s", seconds: 1 }, { name: "min", seconds: 60 }, { name: "h", seconds: 3600 }, { name: "day", seconds: 86400 }];

// period is the shortest unit of time in which a limit refills a whole token.
const period = (limit) => (limit.window ? periods[0] : periods.find((p) => limit.rate * p.seconds > 0.999) ?? periods.at(-1));

function figure(value, limit) {
  if (value === null) return "–";
  const v = value * period(limit).seconds;
  return v >= 100000 ? compact.format(v) : number(v, v < 100 ? 1 : 0);
}

/**
 * size describes how much a limit, or one of its plans, allows.
 * @param {{unlimited: boolean, unit: string, capacity: number, rate: number, window: string}} limit
 */
function size(limit) {
  if (limit.unlimited) return `unlimited ${limit.unit}`;
  const capacity = plural(limit.capacity, limit.unit);
  if (limit.window) return `${capacity} ${limit.window}`;
  const per = period(limit), rate = Math.round(limit.rate * per.seconds * 100) / 100;
  return `${capacity}, ${number(rate, rate % 1 ? 2 : 0)}/${per.name}`;
}

// terms describes the definition of a limit.
function terms(limit) {
  const shown = limit.window && !limit.unlimited ? ["shown for one key" + (limit.plans ? " without a plan" : "")] : [];
  return [size(limit), ...shown, ...(limit.traits ?? [])].join(", ");
}

function swatch(r) {
  const s = svg("svg", { viewBox: "0 0 22 6", class: "swatch", "aria-hidden": "true" });
  s.append(svg("path", { d: "M0 3h22", "stroke-dasharray": dashes[r % 4].join(" ") || "none" }));
  return s;
}

function palette() {
  const css = getComputedStyle(document.documentElement);
  const names = ["muted", "grid", "good", "bad", ...Array.from({ length: 6 }, (_, i) => "region" + i)];
  return Object.fromEntries(names.map((n) => [n, css.getPropertyValue("--" + n).trim()]));
}
