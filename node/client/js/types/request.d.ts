export type Key = string | number | bigint | Record<string, string | number | bigint | null | undefined>;
export type Amounts = Record<string, number>;
export type Cost = {
    /**
     * Tokens. Default: 1
     */
    cost?: number;
    /**
     * For limits with `counts`.
     */
    amounts?: Amounts;
    /**
     * With `refillRate`, for limits with `sized_by: caller`. Default: the configured maximum
     */
    capacity?: number;
    /**
     * Tokens per second, or a rate such as "600/m".
     */
    refillRate?: number | string;
    /**
     * Makes your own retries of a request count once. Up to 255 printable ASCII characters.
     */
    idempotencyKey?: string;
};
export type Queue = {
    /**
     * Required for a group: the limit whose bucket has the queue.
     */
    limit?: string;
    /**
     * Tenants get equal shares. Up to 255 bytes.
     */
    tenant?: string;
    /**
     * Higher priorities go first. Default: "normal"
     */
    priority?: "high" | "normal" | "low";
};
/**
 * Returns the path and query of a call.
 * @param {string} prefix  Such as /v1/take/LIMIT.
 * @param {Key} key
 * @param {string[]} [params]  Encoded.
 */
export declare function pathOf(prefix: string, key: Key, params?: string[]): Promise<string>;
/** @param {string} operation @param {string} limit */
export declare function prefixOf(operation: string, limit: string): string;
/** @param {Cost} options */
export declare function costParams({ cost, amounts, capacity, refillRate }: Cost): string[];
/** @param {Amounts} amounts */
export declare const amountParams: (amounts: Amounts) => string[];
/** Validates an amount, and rounds it up. @param {string} name @param {number} n */
export declare function whole(name: string, n: number): number;
