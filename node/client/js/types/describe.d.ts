/** The maximum length of a description. */
export declare const maxDescription = 8000;
export type Incoming = {
    /**
     * The address of the connection, or "".
     */
    peer: string;
    method: string;
    /**
     * The path and query, not decoded.
     */
    target: string;
    /**
     * The values of a header, by lower-case name.
     */
    header: (name: string) => string[];
};
/**
 * @typedef {object} Incoming  An HTTP request, independent of the framework.
 * @property {string} peer  The address of the connection, or "".
 * @property {string} method
 * @property {string} target  The path and query, not decoded.
 * @property {(name: string) => string[]} header  The values of a header, by lower-case name.
 */
/** @param {Incoming} request @param {string[]} needs @param {boolean} autoKeys */
export declare function describe(request: Incoming, needs: string[], autoKeys: boolean): string;
/** Returns the bucket key of an address: itself for IPv4, and its /64 for IPv6. @param {string} address */
export declare function addressKey(address: string): string;
