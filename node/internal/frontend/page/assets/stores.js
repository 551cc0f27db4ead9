// Where snapshots go.

import { h, text } from "./dom.js";
import { quantity } from "./format.js";
import { each } from "./list.js";
import { ago } from "./wrong.js";

export function stores(root, { cluster: { store, stores: all = [], time_ms: now }, stats }) {
  const target = all.find((s) => s.role === store.writes_to);
  const rows = all.length === 0 ? [["None", "State is kept only in the memory of this node and its peers."]] : [
    ["Snapshots", target ? `written to ${target.name} every ${ago(1000 * stats.snapshot_every)}` : "not written, because no store works"],
    ["Latest", store.last_snapshot ? `${ago(now - Date.parse(store.last_snapshot))} old` : "none yet"],
    ["Health", all.map((s) => `${s.name} ${s.healthy ? "works" : "is failing"}`).join(", ")],
  ];
  if (store.pending_segments > 0) rows.push(["Pending", `${quantity(store.pending_segments, "segments")} for ${all[0].name}`]);
  each(root, rows, (r) => r[0], ([label]) => {
    const value = h("dd");
    return { root: h("div", {}, h("dt", {}, label), value), show: (r) => text(value, r[1]) };
  });
}
