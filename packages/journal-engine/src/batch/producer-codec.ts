// Encodes a producer as an id, a 32-bit epoch and a sequence. Used in batches, frames and the producer table of an
// opening batch.
//
// If the epoch exceeds 32 bits, its upper 21 bits are appended to the id as a NUL, an `e` and six hexadecimal digits.
// Older versions treat the result as a different producer id and still deduplicate its batches. Two kinds of id get the
// suffix whatever their epoch:
//   - An id that already ends in this pattern. Otherwise decoding would be ambiguous.
//   - The empty id, because in a frame it means "no producer".

import { assert } from '@robustmq/stdx/assert';
import { type Producer, StorageError } from '@robustmq/storage-adapter';

const LOW_EPOCHS = 2 ** 32;
const UPPER_DIGITS = 6;
const UPPER_LENGTH = 2 + UPPER_DIGITS;
const UPPER_FORM = /^\0e[0-9a-f]{6}$/;
const ID_BYTES_MAX = 65_535;

/** Returns the producer with its id and epoch in encoded form. */
export function toEncodedProducer(producer: Producer): Producer {
  const { id, epoch, sequence } = producer;
  if (epoch < LOW_EPOCHS && id !== '' && !hasUpper(id)) return producer;
  const upper = Math.floor(epoch / LOW_EPOCHS)
    .toString(16)
    .padStart(UPPER_DIGITS, '0');
  assert(upper.length === UPPER_DIGITS, 'the epoch suffix has a fixed length', upper);
  return { id: `${id}\0e${upper}`, epoch: epoch % LOW_EPOCHS, sequence };
}

/** Reverses toEncodedProducer(). */
export function fromEncodedProducer(written: Producer): Producer {
  const { id, epoch, sequence } = written;
  if (!hasUpper(id)) return written;
  const upper = Number.parseInt(id.slice(-UPPER_DIGITS), 16);
  return { id: id.slice(0, -UPPER_LENGTH), epoch: upper * LOW_EPOCHS + epoch, sequence };
}

function hasUpper(id: string): boolean {
  return id.charCodeAt(id.length - UPPER_LENGTH) === 0 && UPPER_FORM.test(id.slice(-UPPER_LENGTH));
}

/** Throws INVALID_ARGUMENT if a field cannot be encoded. */
export function assertProducer(producer: Producer): void {
  const { id, epoch, sequence } = producer;
  if (!isCount(epoch) || !isCount(sequence))
    throw new StorageError(
      'INVALID_ARGUMENT',
      `producer ${id} has epoch ${epoch} and sequence ${sequence}; both must be integers from 0 to 2^53 - 1`,
    );
  const bytes = Buffer.byteLength(toEncodedProducer(producer).id);
  if (bytes > ID_BYTES_MAX)
    throw new StorageError('INVALID_ARGUMENT', `a producer id has ${bytes} bytes; the maximum is ${ID_BYTES_MAX}`);
}

const isCount = (value: number) => Number.isSafeInteger(value) && value >= 0;
