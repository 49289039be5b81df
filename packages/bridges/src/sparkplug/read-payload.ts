// Turns the bytes of a message into the generated types, and inflates them if they are compressed.

import { unzipSync } from 'node:zlib';
import { type Metric, Payload, PropertySet } from '../gen/sparkplug/v1/payload.js';
import { type Budget, PAYLOAD_BYTES_MAX, Refusal, tooLarge } from './bounds.js';
import { checkWire } from './wire-check.js';

/** A convention of Tahu: the body is another payload, in the format of zlib ("DEFLATE") or gzip. */
const COMPRESSED = 'SPBV1.0_COMPRESSED';
const QUALITY = 'Quality';
const QUALITY_BYTES = Buffer.from(QUALITY);
const SIZE_MAX = `${PAYLOAD_BYTES_MAX / 1024 / 1024} MiB`;

/** Throws a Refusal. */
export function readPayload(bytes: Buffer, budget: Budget): Payload {
  const outer = readPlain(bytes, budget);
  if (outer.uuid !== COMPRESSED) return outer;
  const inner = readPlain(inflate(outer.body ?? Buffer.alloc(0)), budget);
  if (inner.uuid === COMPRESSED) throw new Refusal('the payload is compressed twice: compress it once');
  return inner;
}

function readPlain(bytes: Buffer, budget: Budget): Payload {
  if (bytes.length > PAYLOAD_BYTES_MAX) throw tooLarge(`is larger than ${SIZE_MAX}`);
  checkWire(bytes, 'payload', budget);
  return Payload.decode(bytes);
}

/** The header tells the two formats apart, so the metric `algorithm` is not needed. */
function inflate(body: Buffer): Buffer {
  try {
    return unzipSync(body, { maxOutputLength: PAYLOAD_BYTES_MAX });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE')
      throw tooLarge(`inflates to more than ${SIZE_MAX}`);
    throw new Refusal('the compressed body is neither DEFLATE nor GZIP: check the encoder of its publisher');
  }
}

/** Returns the property `Quality`, an Int32, or null if it holds something else. Throws a Refusal. */
export function qualityOf({ properties }: Metric, budget: Budget): number | null | undefined {
  if (properties === undefined || !properties.includes(QUALITY_BYTES)) return undefined;
  checkWire(properties, 'properties', budget);
  const { keys, values } = PropertySet.decode(properties);
  const index = keys.indexOf(QUALITY);
  if (index < 0) return undefined;
  const code = values[index]?.intValue;
  return code === undefined ? null : code | 0;
}
