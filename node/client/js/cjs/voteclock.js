"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.nextVoteTime = void 0;
exports.adoptVoteTime = adoptVoteTime;
let last = 0;
let offset = 0;
function wall() {
    const coarse = Date.now() * 1000;
    const fine = Math.floor((performance.timeOrigin + performance.now()) * 1000);
    return fine > coarse ? Math.min(fine, coarse + 999) : coarse;
}
const now = () => Math.max(last + 1, wall() + offset);
const nextVoteTime = () => (last = now());
exports.nextVoteTime = nextVoteTime;
function adoptVoteTime(sent, usable) {
    if (!Number.isSafeInteger(usable) || usable <= 0 || (sent < usable && usable <= now()))
        return false;
    last = usable;
    offset = Math.min(0, usable - wall());
    return true;
}
