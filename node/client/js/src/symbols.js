// These are not part of the public API. They are registered symbols, so that the ES module and the CommonJS module can work together.

/** The key of the method that middleware uses to take. */
export const takeDescribed = Symbol.for("openclaw-edge.takeDescribed");
/** The key of the option with which a fake replaces the transport. */
export const connectWith = Symbol.for("openclaw-edge.connectWith");
/** The key of a property that is true for a fake. It does not know which keys the limits need. */
export const isFake = Symbol.for("openclaw-edge.isFake");
/** The key of a client's buckets for the option fallback. A client that fails closed has none. */
export const fallbackBuckets = Symbol.for("openclaw-edge.fallbackBuckets");
