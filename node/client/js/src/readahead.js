const maxBuffered = 16 << 20; // bytes
const minChunk = 256; // bytes that a chunk counts for, so that empty ones are bounded too

/** Reads a stream ahead of its consumer, so that it can end without one. */
export class ReadAhead {
  #reader;
  #reads;

  /** @param {ReadableStreamDefaultReader} reader */
  constructor(reader) {
    this.#reader = reader;
    this.#reads = [reader.read(), reader.read()]; // enough for a complete body, such as JSON
    void Promise.allSettled(this.#reads); // read reports their errors
  }

  read() {
    return this.#reads.shift() ?? this.#reader.read();
  }

  /** Buffers chunks while `unread` returns true and there is room. Reports whether the stream has ended. @param {() => boolean} unread */
  async fill(unread) {
    let buffered = 0;
    for (let i = 0; buffered < maxBuffered && unread(); i++) {
      this.#reads[i] ??= this.#reader.read();
      const chunk = await this.#reads[i].catch(() => undefined);
      if (!chunk || chunk.done) return true;
      buffered += Math.max(minChunk, chunk.value?.length ?? 0);
    }
    return false;
  }
}
