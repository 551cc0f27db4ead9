"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.fallbackBuckets = exports.isFake = exports.connectWith = exports.takeDescribed = void 0;
exports.takeDescribed = Symbol.for("openclaw-edge.takeDescribed");
exports.connectWith = Symbol.for("openclaw-edge.connectWith");
exports.isFake = Symbol.for("openclaw-edge.isFake");
exports.fallbackBuckets = Symbol.for("openclaw-edge.fallbackBuckets");
