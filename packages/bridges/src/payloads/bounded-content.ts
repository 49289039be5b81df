// Limits the payloads that conditions and schemas read, because parsing blocks all clients of the node.

import { MiB } from '@robustmq/stdx/byte-size';
import { PayloadContent, PayloadError } from './message-fields.js';

export const PAYLOAD_BYTES_MAX: number = 4 * MiB;
export const DEPTH_MAX = 128;

const [QUOTE, BACKSLASH, OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = Buffer.from('"\\[]{}');

export class BoundedContent extends PayloadContent {
  override get bytes(): Buffer {
    const payload = super.bytes;
    if (payload.length <= PAYLOAD_BYTES_MAX) return payload;
    throw new PayloadError(
      `the payload is larger than the ${PAYLOAD_BYTES_MAX / MiB} MiB that a condition or a schema reads: send its topic through another bridge`,
    );
  }

  protected override parse(text: string): unknown {
    // Deep nesting is the slowest input for the parser, so the depth is checked first.
    if (countOf('{', text) + countOf('[', text) <= DEPTH_MAX || !isTooDeep(this.bytes)) return super.parse(text);
    throw new PayloadError(`the payload is nested more than ${DEPTH_MAX} levels deep`);
  }
}

/** Counts up to just beyond the limit. A search is several times faster than a loop over the bytes. */
function countOf(bracket: string, text: string): number {
  let count = 0;
  for (let at = text.indexOf(bracket); at >= 0 && count <= DEPTH_MAX; at = text.indexOf(bracket, at + 1)) count++;
  return count;
}

function isTooDeep(json: Buffer): boolean {
  let depth = 0;
  let isInString = false;
  for (let index = 0; index < json.length && depth <= DEPTH_MAX; index++) {
    const byte = json[index];
    if (byte === QUOTE) isInString = !isInString;
    else if (byte === BACKSLASH) index++;
    else if (isInString) continue;
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth++;
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth--;
  }
  return depth > DEPTH_MAX;
}
