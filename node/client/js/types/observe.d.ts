/** Gives each observation one attempt, because a second could count twice. */
export declare class Observer {
    /** @param {{cluster: import("./cluster.js").Cluster, backlog: import("./backlog.js").Backlog, onError: (error: Error) => void}} client */
    constructor({ cluster, backlog, onError }: {
        cluster: import("./cluster.js").Cluster;
        backlog: import("./backlog.js").Backlog;
        onError: (error: Error) => void;
    });
    /**
     * Returns a function that counts the response to an allowed take once, if its status is among `statuses`. That never throws.
     * @param {import("./transport.js").Call} take @param {string[]} statuses @returns {(status: number) => Promise<void>}
     */
    watch({ path, description }: import("./transport.js").Call, statuses: string[]): (status: number) => Promise<void>;
}
