import { Duplex } from 'node:stream';
import type { MemoryLink } from './memory-transport.js';

/** Wraps the client end of a MemoryLink in a Node.js stream. */
export class MemoryLinkDuplex extends Duplex {
  readonly #link: MemoryLink;
  #isFull = false;

  constructor(link: MemoryLink) {
    super({ allowHalfOpen: false });
    this.#link = link;
    link.onBytes((bytes) => {
      if (this.push(Buffer.from(bytes))) return; // copied because the client may decode it in place
      this.#isFull = true;
      link.freeze();
    });
    void link.closed.then(() => this.push(null));
  }

  override _read(): void {
    if (!this.#isFull) return;
    this.#isFull = false;
    this.#link.thaw();
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, written: () => void): void {
    this.#link.send(Buffer.from(chunk)); // copied because the client may reuse its buffer
    written();
  }

  override _final(finished: () => void): void {
    this.#link.end();
    finished();
  }

  override _destroy(error: Error | null, destroyed: (error: Error | null) => void): void {
    this.#link.cut();
    destroyed(error);
  }
}
