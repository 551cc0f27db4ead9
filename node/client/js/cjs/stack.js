"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.mergeHeaders = mergeHeaders;
const lists = ["ratelimit-policy", "ratelimit", "x-ratelimit-warning", "x-ratelimit-warned-at"];
const legacy = ["x-ratelimit-limit", "x-ratelimit-remaining", "x-ratelimit-reset"];
function mergeHeaders(headers, present) {
    if (!present("ratelimit-policy"))
        return headers;
    const merged = { ...headers };
    for (const name of lists) {
        if (name in headers)
            merged[name] = mergeList(`${present(name) ?? ""},${headers[name]}`);
    }
    if (Number(present("x-ratelimit-remaining") ?? Infinity) < Number(headers["x-ratelimit-remaining"])) {
        for (const name of legacy)
            delete merged[name];
    }
    return merged;
}
function mergeList(list) {
    const left = (member) => Number(/;a=(\d+)/.exec(member)?.[1] ?? 0);
    const members = new Map();
    for (const member of list.split(",").map((text) => text.trim()).filter(Boolean)) {
        const [name] = member.split(/[;=]/, 1);
        const known = members.get(name);
        if (known === undefined || left(member) < left(known))
            members.set(name, member);
    }
    return [...members.values()].join(", ");
}
