export type Answer = {
    status: number;
    headers: Record<string, string>;
    body: any;
};
/** Sends each call to the first node that serves it. */
export declare class Cluster {
    /** @type {boolean | undefined} Whether the cluster has used the latest idempotency key. */
    honorsKeys: boolean | undefined;
    /**
     * @param {URL[]} urls
     * @param {{token?: string, timeout: number, adaptive?: boolean}} options  With `adaptive`, nodes may ask for a longer timeout.
     * @param {(url: URL, options: {token?: string, timeout: number}) => import("./transport.js").Transport} [connectTo]
     */
    constructor(urls: URL[], options: {
        token?: string;
        timeout: number;
        adaptive?: boolean;
    }, connectTo?: (url: URL, options: {
        token?: string;
        timeout: number;
    }) => import("./transport.js").Transport);
    /**
     * Returns a success or a denial, and throws for anything else. It updates the call's `key`, `strict` and `inDoubt`.
     * @param {import("./transport.js").Call} call
     * @param {(body: any, status: number) => boolean} valid  Whether a node can have sent this result.
     * @returns {Promise<Answer>}
     */
    ask(call: import("./transport.js").Call, valid: (body: any, status: number) => boolean): Promise<Answer>;
    /** Returns the positions of all nodes, with those that failed recently last. */
    healthyFirst(): number[];
    /**
     * Sends a call unchanged to one node. Only a failure to connect counts against the node's health.
     * @param {number} position @param {import("./transport.js").Call} call @returns {Promise<Answer>}
     */
    sendTo(position: number, call: import("./transport.js").Call): Promise<Answer>;
    close(): void;
}
