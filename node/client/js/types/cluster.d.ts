export type Answer = {
    status: number;
    headers: Record<string, string>;
    body: any;
};
export type Target = {
    node: number;
    requireReady: boolean;
};
/** Sends each call to the first node that serves it. */
export declare class Cluster {
    /** @type {boolean | undefined} Whether the cluster has used the latest idempotency key. */
    honorsKeys: boolean | undefined;
    /**
     * @param {URL[]} urls
     * @param {{token?: string, timeout: number, adaptive?: boolean}} options  With `adaptive`, distant nodes and strict limits get longer.
     * @param {(url: URL, options: import("./transport.js").Options) => import("./transport.js").Transport} [connectTo]
     */
    constructor(urls: URL[], options: {
        token?: string;
        timeout: number;
        adaptive?: boolean;
    }, connectTo?: (url: URL, options: import("./transport.js").Options) => import("./transport.js").Transport);
    /**
     * Returns a success or a denial, and throws for anything else. It updates the call's `key`, `strict`, `inDoubt` and `granter`.
     * @param {import("./transport.js").Call} call
     * @param {(body: any, status: number) => boolean} valid  Whether a node can have sent this result.
     * @returns {Promise<Answer>}
     */
    ask(call: import("./transport.js").Call, valid: (body: any, status: number) => boolean): Promise<Answer>;
    /** Runs a call that may be one of a burst, when it is its turn. @template T @param {() => Promise<T>} send @returns {Promise<T>} */
    gated<T>(send: () => Promise<T>): Promise<T>;
    /** Whether such calls are delayed by a burst that the nodes are serving. */
    get draining(): boolean;
    /**
     * Sends a call once to the first node that is up, and throws unless it succeeds. It never marks the node as failed, so a flood of such
     * calls cannot turn the limits off.
     * @param {import("./transport.js").Call} call
     */
    tell(call: import("./transport.js").Call): Promise<void>;
    /** The positions of all nodes. */
    get positions(): number[];
    /** Yields the nodes for a call to a queue. @param {number[]} positions @returns {Generator<Target>} */
    preferredFirst(positions?: number[]): Generator<Target>;
    /**
     * Sends a call to a queue unchanged to one node. A node that cannot serve it is avoided by such calls, but stays healthy for all others.
     * @param {number} position @param {import("./transport.js").Call} call @returns {Promise<Answer>}
     */
    sendTo(position: number, call: import("./transport.js").Call): Promise<Answer>;
    close(): void;
}
