/** The key of the method that middleware uses to take. */
export declare const takeDescribed: unique symbol;
/** The key of the option with which a fake replaces the transport. */
export declare const connectWith: unique symbol;
/** The key of a property that is true for a fake. It does not know which keys the limits need. */
export declare const isFake: unique symbol;
/** The key of a client's buckets for the option fallback. A client that fails closed has none. */
export declare const fallbackBuckets: unique symbol;
