// Bounds the time and the memory that one payload can take, and says why a payload is refused.

const MIB = 1024 * 1024;

/** The size of a payload, as it arrives and once it is inflated. It is the broker's default for a packet. */
export const PAYLOAD_BYTES_MAX = 16 * MIB;
/** The size of a message's metrics as JSON. Aliases and templates repeat names, so it can far exceed the payload's. */
export const DECODED_BYTES_MAX = 32 * MIB;
/** Includes templates and their members. */
export const METRICS_MAX = 100_000;
/** The elements of a message's arrays and the cells of its datasets, together. */
export const ELEMENTS_MAX = 250_000;
/** A Protobuf field can take two bytes, and becomes an object. */
export const FIELDS_MAX = 1_000_000;
export const TEMPLATE_DEPTH_MAX = 8;
/** For a topic, and for a metric's name with those of its templates. V8 hashes far longer keys by length alone. */
export const NAME_LENGTH_MAX = 4096;
/** The births that one decoder remembers. */
export const BIRTHS_BYTES_MAX = 64 * MIB;

/** The message cannot be decoded. The text quotes nothing from the payload, because logs show it. */
export class Refusal extends Error {}

export function tooLarge(what: string): Refusal {
  return new Refusal(`the payload ${what}: divide its metrics among several messages or devices`);
}

/** Counts what one message has used. Each method throws a Refusal beyond its bound. */
export class Budget {
  #metrics = 0;
  #elements = 0;
  #fields = 0;
  bytes = 0;

  addMetric(): void {
    if (++this.#metrics > METRICS_MAX) throw tooLarge(`has more than ${METRICS_MAX} metrics`);
  }

  addElements(count: number): void {
    this.#elements += count;
    if (this.#elements > ELEMENTS_MAX) throw tooLarge(`has more than ${ELEMENTS_MAX} array elements and dataset cells`);
  }

  addFields(count: number): void {
    this.#fields += count;
    if (this.#fields > FIELDS_MAX) throw tooLarge(`has more than ${FIELDS_MAX} Protobuf fields`);
  }

  addBytes(count: number): void {
    this.bytes += count;
    if (this.bytes > DECODED_BYTES_MAX) throw tooLarge(`decodes to more than ${DECODED_BYTES_MAX / MIB} MiB`);
  }
}
