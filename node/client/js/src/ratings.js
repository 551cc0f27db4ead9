// The calls of the Rating API.

import { numberOf, plainAddress } from "./address.js";
import { OutcomeUnknownError, RequestError } from "./errors.js";
import { ownKey } from "./idempotency.js";
import { encode } from "./protocol.js";
import { isDecision, resultOf } from "./result.js";
import { adoptVoteTime, nextVoteTime } from "./voteclock.js";

/**
 * @typedef {string | number | bigint} Name  A subject or a rater, of up to 255 bytes. A number stands for its text.
 *
 * @typedef {object} Rating  The totals of a subject.
 * @property {string} subject
 * @property {number} up
 * @property {number} down
 * @property {number} votes  up + down
 * @property {number} score  up - down
 * @property {number} wilsonLowerBound  A conservative estimate of the share of up votes.
 * @property {1 | -1 | 0} vote  The vote that was cast or looked up; 0 is none.
 *
 * @typedef {object} Voter
 * @property {Name | null} [rater]  Without one, the vote is anonymous.
 * @property {string} [idempotencyKey]  Makes an anonymous vote safe to repeat. Nodes store it forever, so the client never generates one.
 * @property {string | null} [clientAddress]  The visitor, for voting limits by address and for an anonymous vote. Nodes ignore it unless this program has the API token or is in their `trusted_proxies`.
 * @property {Record<string, Name | null | undefined>} [keys]  The keys of the voting limits, by their names in the nodes' config. The rater stands in for those that are missing.
 *
 * @typedef {import("./result.js").Result & {rating: Rating | undefined, changed: boolean}} VoteResult
 *   An allowed vote has a `rating`. `changed` is false if the node already had the vote, possibly from an attempt whose response was lost.
 *   It is also false if a later vote has overtaken this one, and `rating` then has that vote.
 *
 * @typedef {object} RankingQuery
 * @property {number} [top]  The size of the page, up to 1,000. Default: 10
 * @property {string} [prefix]  Only subjects that start with it.
 * @property {"best" | "worst" | "disliked"} [order]  Default: "best"
 * @property {string | null} [after]  The `next` of the previous page.
 *
 * @typedef {{ratings: Rating[], next: string | undefined}} Ranking  A page. The last one has no `next`.
 *
 * @typedef {import("./cluster.js").Cluster} Cluster
 * @typedef {import("./transport.js").Call} Call
 */

/** @param {Name} subject @param {number} vote @param {Voter} options @returns {Call} */
export function voteCall(subject, vote, options) {
  checkOptions(options, ["rater", "idempotencyKey", "clientAddress", "keys"]);
  if (![1, -1, 0].includes(vote)) throw new RequestError(400, "the vote must be 1, -1, or 0 to withdraw a vote");
  const rater = textOf(options.rater ?? "");
  const key = ownKey(options);
  const address = plainAddress(`${options.clientAddress ?? ""}`);
  if (address && numberOf(address) === undefined) throw new RequestError(400, "clientAddress must be one IP address");
  const path = `/v1/ratings/${encode(textOf(subject)).replaceAll(".", "%2E")}`; // proxies remove the segments . and ..
  const headers = { ...(key && { "Idempotency-Key": key }), ...(address && { "X-Forwarded-For": address }) };
  return { ...jsonCall(path, { vote, rater, keys: keysOf(options.keys) }, headers), once: true, idempotent: Boolean(rater || key) };
}

/** @param {Voter["keys"]} keys @returns {Record<string, string> | undefined} */
function keysOf(keys) {
  if (keys === undefined || keys === null) return undefined;
  if (typeof keys !== "object" || Symbol.iterator in keys) throw new RequestError(400, "keys must be an object of named keys");
  const entries = Object.entries(keys).map(([name, value]) => [name, textOf(value ?? "")]);
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}

const maxTimeCorrections = 3; // for a time that is out of range, a stored vote, and a second node

/** Sends a vote with its time, and repeats it if a node shows that clocks differ. @param {Cluster} cluster @param {Call} call */
async function askInOrder(cluster, call) {
  const ask = () => cluster.ask(call, (body, status) => (status === 200 ? "subject" in body : isDecision(body, status)));
  if (!call.idempotent) return ask();
  let time = nextVoteTime();
  for (let corrections = 0; ; corrections++) {
    call.headers = { ...call.headers, "X-RateLimit-Vote-Time": `${time}` };
    const answer = await ask().catch((error) => (error instanceof RequestError ? error : Promise.reject(error)));
    const usable = Number(answer.headers["x-ratelimit-vote-time"]);
    if (corrections < maxTimeCorrections && adoptVoteTime(time, usable)) time = usable;
    else if (answer instanceof RequestError) throw answer;
    else return answer;
  }
}

/** @param {Cluster} cluster @param {Call} call @returns {Promise<VoteResult>} */
export async function sendVote(cluster, call) {
  const result = resultOf("", await askInOrder(cluster, call));
  if (result.allowed) return { ...result, rating: ratingOf(result.body), changed: result.body.changed };
  // The first attempt may have taken the last token.
  if (call.inDoubt) throw new OutcomeUnknownError("openclaw-edge: the outcome is unknown: a vote got no response, and its retry was denied");
  return { ...result, rating: undefined, changed: false };
}

/** @param {readonly Name[]} subjects @param {Pick<Voter, "rater">} options */
export function lookupCall(subjects, options) {
  checkOptions(options, ["rater"]);
  if (!Array.isArray(subjects)) throw new RequestError(400, "subjects must be an array");
  return jsonCall("/v1/rating-lookup", { subjects: subjects.map(textOf), rater: textOf(options.rater ?? "") });
}

/** @param {RankingQuery} options @returns {Call} */
export function rankingCall(options) {
  checkOptions(options, ["top", "prefix", "order", "after"]);
  const given = Object.entries(options).filter(([, value]) => (value ?? "") !== "");
  return { method: "GET", path: `/v1/ranking?${given.map(([name, value]) => `${name}=${encode(`${value}`)}`).join("&")}` };
}

/** @param {Cluster} cluster @param {Call} call @returns {Promise<Ranking>} */
export async function readRatings(cluster, call) {
  const { status, headers, body } = await cluster.ask(call, (body, status) => status === 200 && Array.isArray(body.ratings));
  if (status !== 200) throw new RequestError(status, body.detail, headers, body.code);
  return { ratings: body.ratings.map(ratingOf), next: body.next };
}

/** @param {Record<string, any>} body @returns {Rating} */
function ratingOf({ subject, up, down, votes, score, wilson_lower_bound: wilsonLowerBound, vote = 0 }) {
  return { subject, up, down, votes, score, wilsonLowerBound, vote };
}

/** A misplaced or misspelled rater must not make a vote anonymous. @param {object} options @param {string[]} known */
function checkOptions(options, known) {
  if (options && typeof options === "object" && Object.keys(options).every((name) => known.includes(name))) return;
  throw new RequestError(400, `the options must be an object with only these fields: ${known.join(", ")}`);
}

/** Half of a surrogate pair is rejected, because replacing it would merge different names. @param {Name} name */
function textOf(name) {
  const valid = typeof name === "string" ? name.isWellFormed() : Number.isFinite(name) || typeof name === "bigint";
  if (!valid) throw new RequestError(400, "subjects, raters and keys must be numbers or strings of valid Unicode");
  return `${name}`;
}

/** Transports need the body in ASCII. @param {string} path @param {object} fields @param {Record<string, string>} [headers] @returns {Call} */
function jsonCall(path, fields, headers) {
  const body = JSON.stringify(fields).replace(/[^ -~]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return { method: "POST", path, headers: { "Content-Type": "application/json", ...headers }, body };
}
