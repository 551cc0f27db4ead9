import { takeDescribed } from "./symbols.js";
export type Key = import("./request.js").Key;
export type Cost = import("./request.js").Cost;
export type Queue = import("./request.js").Queue;
export type Result = import("./result.js").Result;
export type Config = {
    /**
     * Node URLs, nearest first. They are tried in order.
     */
    nodes: string[];
    /**
     * Whether to allow or deny requests when no node answers.
     */
    onFailure: "open" | "closed";
    /**
     * The API token. Default: the first value of OPENCLAW_API_TOKEN
     */
    token?: string;
    /**
     * Milliseconds for each node's attempt. Default: 250, or what a distant node or a strict limit needs
     */
    timeout?: number;
    /**
     * Receives errors that are not thrown: outages, and failed renewals and
     * settlements. Default: console.warn, at most every 10 seconds for each kind
     */
    onError?: (error: Error) => void;
    /**
     * The most queued calls that wait on the nodes, each with a connection. The others wait in memory. Default: 96
     */
    maxWaits?: number;
};
export type Reservation = Result & {
    report(used: number | import("./request.js").Amounts): void;
};
export type Bucket = {
    limit: string;
    key: string;
    tokens: number;
    used: number;
    reserved: number;
    capacity: number;
    debt: number;
} & Record<string, any>;
/**
 * @typedef {import("./request.js").Key} Key
 * @typedef {import("./request.js").Cost} Cost
 * @typedef {import("./request.js").Queue} Queue
 * @typedef {import("./result.js").Result} Result
 *
 * @typedef {object} Config
 * @property {string[]} nodes  Node URLs, nearest first. They are tried in order.
 * @property {"open" | "closed"} onFailure  Whether to allow or deny requests when no node answers.
 * @property {string} [token]  The API token. Default: the first value of OPENCLAW_API_TOKEN
 * @property {number} [timeout]  Milliseconds for each node's attempt. Default: 250, or what a distant node or a strict limit needs
 * @property {(error: Error) => void} [onError]  Receives errors that are not thrown: outages, and failed renewals and
 *   settlements. Default: console.warn, at most every 10 seconds for each kind
 * @property {number} [maxWaits]  The most queued calls that wait on the nodes, each with a connection. The others wait in memory. Default: 96
 *
 * @typedef {Result & {report(used: number | import("./request.js").Amounts): void}} Reservation
 *   `report` sets the total usage so far.
 *
 * @typedef {{limit: string, key: string, tokens: number, used: number, reserved: number, capacity: number, debt: number} & Record<string, any>} Bucket
 */
/** A client for a cluster. Create one and share it: it pools connections and tracks failed nodes. */
export declare class Client {
    /** @param {Config} config */
    constructor(config: Config);
    /**
     * Decides an HTTP request as middleware does. Unlike `take`, it applies the limits' conditions and configured keys.
     * @template {import("./decision.js").AnyRequest} R
     * @param {string} limit @param {R} request  A Fetch request, or one of Node.js or Express.
     * @param {import("./decision.js").RequestOptions<R>} options
     * @returns {Promise<import("./decision.js").Decision>}
     */
    decideRequest<R extends import("./decision.js").AnyRequest>(limit: string, request: R, options?: import("./decision.js").RequestOptions<R>): Promise<import("./decision.js").Decision>;
    /** Consumes tokens if enough are left. @param {string} limit @param {Key} key @param {Cost} [options] @returns {Promise<Result>} */
    take(limit: string, key: Key, options?: Cost): Promise<Result>;
    /**
     * Undoes the take with the same arguments. Call it if you give up on a take that may have counted. It can be repeated if it has an
     * `idempotencyKey`. Leave that out only if the take was allowed and its `again` is undefined.
     * @param {string} limit @param {Key} key @param {Cost} options
     */
    refund(limit: string, key: Key, options?: Cost): Promise<void>;
    /**
     * Repeats a take until it is allowed. Returns the denial at once if waiting cannot help, or would exceed `maxWait`.
     * With `queue`, it waits for its turn on a node, and never fails open. Beyond `maxWaits`, calls wait in memory.
     * @param {string} limit @param {Key} key
     * @param {Cost & {maxWait: number, queue?: Queue, signal?: AbortSignal}} options  `maxWait` is in milliseconds, and may be Infinity.
     * @returns {Promise<Result>}
     */
    wait(limit: string, key: Key, options: Cost & {
        maxWait: number;
        queue?: Queue;
        signal?: AbortSignal;
    }): Promise<Result>;
    /**
     * Holds a bucket's queue on all nodes, for example after a provider's 429. Calls without `queue` are not held.
     * @param {string} limit  The limit that has the queue.
     * @param {Key} key
     * @param {number} duration  Milliseconds. It is rounded up to at least 1, and capped at 10 minutes.
     * @returns {Promise<number>} The milliseconds left.
     */
    pause(limit: string, key: Key, duration: number): Promise<number>;
    /**
     * Lowers a bucket to the tokens that a provider says are left. It never raises the bucket, and can be repeated.
     * @param {string} limit  The limit that has the queue, or another limit of its group.
     * @param {Key} key
     * @param {number} remaining  It is rounded down. A negative figure, such as the provider's minus some headroom, puts the bucket into debt.
     * @returns {Promise<number>} The tokens by which the bucket was lowered.
     */
    reportRemaining(limit: string, key: Key, remaining: number): Promise<number>;
    /**
     * Reserves an estimate, and calls `work`, which must check `allowed`. The reservation is renewed while `work` runs, and
     * settled when it returns or throws: with the usage that it reported, or else with the estimate. If it returns a Response or
     * a ReadableStream, the caller gets a copy, and the reservation lasts until that has ended.
     * With `maxWait` or `queue`, it first waits as `wait` does; in a queue, without a deadline by default. `signal` cancels only the wait.
     * @template T
     * @param {string} limit @param {Key} key
     * @param {Cost & {ttl?: number, maxWait?: number, queue?: Queue, signal?: AbortSignal}} options  `ttl` is in milliseconds, from 1 s to 1 h. Default: 60,000
     * @param {(reservation: Reservation) => T | Promise<T>} work
     * @returns {Promise<T>}
     */
    reserve<T>(limit: string, key: Key, options: Cost & {
        ttl?: number;
        maxWait?: number;
        queue?: Queue;
        signal?: AbortSignal;
    }, work: (reservation: Reservation) => T | Promise<T>): Promise<T>;
    /** Records usage that has already happened. Returns the node's response. @param {string} limit @param {Key} key @param {Cost} options */
    charge(limit: string, key: Key, options: Cost): Promise<Record<string, any>>;
    reset(limit: string, key: Key): Promise<void>;
    reset(limit: string, key: Key, options: {
        idempotencyKey: string;
    }): Promise<Record<string, any>>;
    /** Reads a key's bucket for a limit, or for each limit of a group. @param {string} limit @param {Key} key @returns {Promise<Bucket[]>} */
    usage(limit: string, key: Key): Promise<Bucket[]>;
    /**
     * Casts a vote, or withdraws it with 0. A denial by the voting limit is a result, and an outage throws even if the client fails open.
     * A vote with a `rater` or an `idempotencyKey` can be repeated after any error. Of the votes that this process casts for one rater, the last one counts.
     * @param {import("./ratings.js").Name} subject @param {1 | -1 | 0} vote @param {import("./ratings.js").Voter} [options]
     */
    vote(subject: import("./ratings.js").Name, vote: 1 | -1 | 0, options?: import("./ratings.js").Voter): Promise<import("./ratings.js").VoteResult>;
    /**
     * Reads up to 100 subjects, and returns their ratings in the same order. With a `rater`, each has that rater's `vote`.
     * @param {readonly import("./ratings.js").Name[]} subjects @param {{rater?: import("./ratings.js").Name | null}} [options]
     */
    ratings(subjects: readonly import("./ratings.js").Name[], options?: {
        rater?: import("./ratings.js").Name | null;
    }): Promise<import("./ratings.js").Rating[]>;
    /** Reads one page of a ranking. @param {import("./ratings.js").RankingQuery} [options] */
    ranking(options?: import("./ratings.js").RankingQuery): Promise<import("./ratings.js").Ranking>;
    /**
     * Denies the queued calls that wait in memory, settles open streams, waits up to five seconds for background retries, and closes idle
     * connections. Await it before `process.exit`.
     */
    close(): Promise<void>;
    /**
     * Returns a result, how to undo it and, if a status counts, how to observe the response. These never throw.
     * @param {string} limit @param {{path: string, description: string}} request @param {boolean} refundable
     */
    [takeDescribed](limit: string, { path, description }: {
        path: string;
        description: string;
    }, refundable: boolean): Promise<{
        result: import("./result.js").Result;
        refund: () => Promise<void>;
        observe: ((status: number) => Promise<void>) | undefined;
    }>;
}
