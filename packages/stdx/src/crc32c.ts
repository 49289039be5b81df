// CRC-32C (Castagnoli), which Node.js does not provide. Slicing-by-8 processes eight bytes per step.

/** Table `k` starts at `256 * k`, and holds the checksum of each byte followed by `k` zero bytes. */
const TABLES = new Int32Array(8 * 256);
const entry = (index: number): number => TABLES[index] as number; // callers stay below 8 * 256

for (let byte = 0; byte < 256; byte++) {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  TABLES[byte] = crc;
}
for (let index = 256; index < TABLES.length; index++)
  TABLES[index] = (entry(index - 256) >>> 8) ^ entry(entry(index - 256) & 0xff);

/** `previous` is the checksum of the bytes before these. */
export function crc32c(bytes: Uint8Array, previous = 0): number {
  const { length } = bytes;
  const view = new DataView(bytes.buffer, bytes.byteOffset, length);
  const tables = TABLES; // in a bundle, each use of a module's constant is a checked load
  let crc = ~previous;
  let at = 0;
  for (; at + 8 <= length; at += 8) {
    const low = crc ^ view.getInt32(at, true);
    const high = view.getInt32(at + 4, true);
    crc =
      (tables[1792 + (low & 0xff)] ?? 0) ^
      (tables[1536 + ((low >>> 8) & 0xff)] ?? 0) ^
      (tables[1280 + ((low >>> 16) & 0xff)] ?? 0) ^
      (tables[1024 + (low >>> 24)] ?? 0) ^
      (tables[768 + (high & 0xff)] ?? 0) ^
      (tables[512 + ((high >>> 8) & 0xff)] ?? 0) ^
      (tables[256 + ((high >>> 16) & 0xff)] ?? 0) ^
      (tables[high >>> 24] ?? 0);
  }
  for (; at < length; at++) crc = (crc >>> 8) ^ (tables[(crc ^ view.getUint8(at)) & 0xff] ?? 0);
  return ~crc >>> 0;
}
