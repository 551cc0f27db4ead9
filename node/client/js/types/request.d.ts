export type Key = string | Record<string, string | null | undefined>;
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
export declare const costParams: ({ cost, amounts }: Cost) => string[];
/** @param {Amounts} amounts */
export declare const amountParams: (amounts: Amounts) => string[];
/** Validates an amount, and rounds it up. @param {string} name @param {number} n */
export declare function whole(name: string, n: number): number;
