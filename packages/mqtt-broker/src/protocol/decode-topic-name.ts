import { assert } from '@robustmq/stdx/assert';
import { malformed } from './decode-errors.js';
import { readText } from './decode-utf8.js';
import type { PacketReader } from './packet-reader.js';
import { quoted } from './quote-client-text.js';

const PLUS = 0x2b;
const HASH = 0x23;
const SPACE = 0x20;
const DEL = 0x7f;

const CACHE_SLOTS = 4096;
const CACHED_NAME_BYTES_MAX = 128;

/**
 * Cache of recent topic names, indexed by the hash of their bytes. Publishers repeat a few topics, so a lookup is
 * cheaper than creating the string. A reused string also speeds up later Map lookups, because V8 has cached its hash. A
 * new name replaces the one in its slot, which bounds memory to CACHE_SLOTS × CACHED_NAME_BYTES_MAX.
 */
const cache: (string | undefined)[] = new Array<string | undefined>(CACHE_SLOTS).fill(undefined);

assert((CACHE_SLOTS & (CACHE_SLOTS - 1)) === 0, 'the slot count must be a power of two');
/** The topic name of the previous packet, which usually came from the same publisher. */
let last = '';

/**
 * Reads the topic name of a PUBLISH, which must have no wildcards [MQTT-3.3.2-2]. It is empty if a topic alias replaces
 * it.
 */
export function readTopicName(reader: PacketReader): string {
  const length = reader.u16('the topic name');
  const start = reader.at;
  const end = start + length;
  if (end > reader.end) throw malformed('the packet ends inside the topic name', 'MQTT-3.3.2-1');
  reader.at = end;
  const { buffer } = reader;
  if (length > 0 && last.length === length && isAt(last, buffer, start)) return last;
  // Validate and hash in a single pass.
  let plain = 0; // FNV-1a while all bytes are printable ASCII, then -1
  for (let i = start; i < end; i++) {
    const byte = buffer[i] as number; // bounds checked above
    if (byte === PLUS || byte === HASH) throw holdsWildcard(buffer.toString('utf8', start, end));
    if (byte < SPACE || byte >= DEL) plain = -1;
    else if (plain >= 0) plain = Math.imul(plain ^ byte, 0x01000193) & 0x7fff_ffff;
  }
  const range = { buffer, start, end };
  if (plain < 0 || length > CACHED_NAME_BYTES_MAX) return readText(range, { what: 'the topic name', rule: 'name' });

  const slot = (plain ^ (plain >>> 12)) & (CACHE_SLOTS - 1);
  const known = cache[slot];
  if (known !== undefined && known.length === length && isAt(known, buffer, start)) last = known;
  else {
    last = buffer.toString('latin1', start, end);
    cache[slot] = last;
  }
  return last;
}

const holdsWildcard = (topicName: string) =>
  malformed(`the topic name holds a wildcard: ${quoted(topicName)}`, 'MQTT-3.3.2-2');

/**
 * Returns whether the buffer contains the ASCII `text` at `start`. The buffer must be long enough. Compares backwards,
 * because topic names usually differ at the end.
 */
function isAt(text: string, buffer: Buffer, start: number): boolean {
  for (let i = text.length - 1; i >= 0; i--) {
    if (buffer[start + i] !== text.charCodeAt(i)) return false;
  }
  return true;
}
