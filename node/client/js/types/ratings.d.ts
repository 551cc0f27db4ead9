export type Name = string | number | bigint;
export type Rating = {
    subject: string;
    up: number;
    down: number;
    /**
     * up + down
     */
    votes: number;
    /**
     * up - down
     */
    score: number;
    /**
     * A conservative estimate of the share of up votes.
     */
    wilsonLowerBound: number;
    /**
     * The vote that was cast or looked up; 0 is none.
     */
    vote: 1 | -1 | 0;
};
export type Voter = {
    /**
     * Without one, the vote is anonymous.
     */
    rater?: Name | null;
    /**
     * Makes an anonymous vote safe to repeat. Nodes store it forever, so the client never generates one.
     */
    idempotencyKey?: string;
    /**
     * The visitor, for voting limits by address and for an anonymous vote. Nodes ignore it unless this program has the API token or is in their `trusted_proxies`.
     */
    clientAddress?: string | null;
    /**
     * The keys of the voting limits, by their names in the nodes' config. The rater stands in for those that are missing.
     */
    keys?: Record<string, Name | null | undefined>;
};
export type VoteResult = import("./result.js").Result & {
    rating: Rating | undefined;
    changed: boolean;
};
export type RankingQuery = {
    /**
     * The size of the page, up to 1,000. Default: 10
     */
    top?: number;
    /**
     * Only subjects that start with it.
     */
    prefix?: string;
    /**
     * Default: "best"
     */
    order?: "best" | "worst" | "disliked";
    /**
     * The `next` of the previous page.
     */
    after?: string | null;
};
export type Ranking = {
    ratings: Rating[];
    next: string | undefined;
};
export type Cluster = import("./cluster.js").Cluster;
export type Call = import("./transport.js").Call;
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
export declare function voteCall(subject: Name, vote: number, options: Voter): Call;
/** @param {Cluster} cluster @param {Call} call @returns {Promise<VoteResult>} */
export declare function sendVote(cluster: Cluster, call: Call): Promise<VoteResult>;
/** @param {readonly Name[]} subjects @param {Pick<Voter, "rater">} options */
export declare function lookupCall(subjects: readonly Name[], options: Pick<Voter, "rater">): import("./transport.js").Call;
/** @param {RankingQuery} options @returns {Call} */
export declare function rankingCall(options: RankingQuery): Call;
/** @param {Cluster} cluster @param {Call} call @returns {Promise<Ranking>} */
export declare function readRatings(cluster: Cluster, call: Call): Promise<Ranking>;
