// One direction of a link with a finite rate and a delay. All connections between its two machines share it.

export interface LinkShape {
  readonly mbit: number;
  readonly roundTripMs: number;
}

/** A connection sends this much in its turn, so that busy connections get equal shares, as with TCP. */
export const TURN_BYTES = 16_384;

export const transferMs = (bytes: number, { mbit }: LinkShape): number => bytes / (mbit * 125);

export class SimLink {
  readonly #shape: LinkShape;
  #busyUntilMs = 0;
  carriedBytes = 0;

  constructor(shape: LinkShape) {
    this.#shape = shape;
  }

  get delayMs(): number {
    return this.#shape.roundTripMs / 2;
  }

  /** Queues bytes behind those of other connections. Returns the time at which the last one has left. */
  transmit(bytes: number, nowMs: number): number {
    this.carriedBytes += bytes;
    this.#busyUntilMs = Math.max(this.#busyUntilMs, nowMs) + transferMs(bytes, this.#shape);
    return this.#busyUntilMs;
  }
}
