"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.ReadAhead = void 0;
const maxBuffered = 16 << 20;
const minChunk = 256;
class ReadAhead {
    #reader;
    #reads;
    constructor(reader) {
        this.#reader = reader;
        this.#reads = [reader.read(), reader.read()];
        void Promise.allSettled(this.#reads);
    }
    read() {
        return this.#reads.shift() ?? this.#reader.read();
    }
    async fill(unread) {
        let buffered = 0;
        for (let i = 0; buffered < maxBuffered && unread(); i++) {
            this.#reads[i] ??= this.#reader.read();
            const chunk = await this.#reads[i].catch(() => undefined);
            if (!chunk || chunk.done)
                return true;
            buffered += Math.max(minChunk, chunk.value?.length ?? 0);
        }
        return false;
    }
}
exports.ReadAhead = ReadAhead;
