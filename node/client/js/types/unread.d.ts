export type Body = {
    /**
     * Nobody has begun to read it.
     */
    unread: () => boolean;
    /**
     * Resolves when reading ahead stops. If the body has ended, so has its scope.
     */
    buffered: Promise<void>;
};
/**
 * @typedef {object} Body  Of a Response that a scope has returned.
 * @property {() => boolean} unread  Nobody has begun to read it.
 * @property {Promise<void>} buffered  Resolves when reading ahead stops. If the body has ended, so has its scope.
 */
/** Keeps an application that never reads its Responses from being denied the slots that they hold. */
export declare class UnreadResponses {
    /** @param {(error: Error) => void} onError */
    constructor(onError: (error: Error) => void);
    /** @param {string} bucket @param {Body} body @param {Promise<void>} ended  The end of its scope. */
    add(bucket: string, body: Body, ended: Promise<void>): void;
    /**
     * Makes a reservation. If that is denied, it is repeated once if an unread Response of the same bucket ends in time.
     * @param {string} bucket @param {() => Promise<import("./result.js").Result>} reserve @param {AbortSignal} [signal]
     */
    reserve(bucket: string, reserve: () => Promise<import("./result.js").Result>, signal?: AbortSignal): Promise<import("./result.js").Result>;
}
