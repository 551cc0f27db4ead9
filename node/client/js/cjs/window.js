"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.gatedPart = exports.maxSockets = void 0;
exports.windowFor = windowFor;
const distance_js_1 = require("./distance.js");
const minWindow = 96;
const maxWindow = 704;
const minGated = 48;
exports.maxSockets = 784;
function windowFor(roundTrip) {
    return Math.min(Math.max(Math.ceil((maxWindow * roundTrip) / distance_js_1.farthest), minWindow), maxWindow);
}
const gatedPart = (window = 0) => Math.max(Math.floor((3 * window) / 8), minGated);
exports.gatedPart = gatedPart;
