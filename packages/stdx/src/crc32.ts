// The checksum for all files and frames: CRC-32 (IEEE 802.3, reflected polynomial 0xEDB88320).
//
// CRC-32 was chosen over CRC-32C because the zlib in Node.js has a hardware-accelerated implementation, so no native
// package is needed.

import zlib from 'node:zlib';

/** Below this size, calling into zlib costs more than computing the checksum in JavaScript. */
const NATIVE_FROM_BYTES = 192;

const TABLES = buildTables();

function buildTables(): readonly Uint32Array[] {
  const first = new Uint32Array(256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0xedb88320 : crc >>> 1;
    first[byte] = crc >>> 0;
  }
  const tables = [first];
  for (let slice = 1; slice < 4; slice++) {
    const previous = tables[slice - 1] as Uint32Array; // added by the previous iteration
    tables.push(previous.map((crc) => (crc >>> 8) ^ (first[crc & 0xff] as number))); // a table has 256 entries
  }
  return tables;
}

const [T0, T1, T2, T3] = TABLES as [Uint32Array, Uint32Array, Uint32Array, Uint32Array]; // buildTables() returns four

/** Returns the checksum of `bytes`, continuing from `seed`. crc32(ab) equals crc32(b, crc32(a)). */
export function crc32(bytes: Uint8Array, seed = 0): number {
  if (bytes.length >= NATIVE_FROM_BYTES && nativeCrc32) return nativeCrc32(bytes, seed);
  return sliceBy4(bytes, seed);
}

/**
 * Computes crc32(ab) from crc32(a) and crc32(b) without reading the data, like zlib's crc32_combine(). Multiplies
 * `first` by x^n modulo the polynomial, where n is the bit length of b.
 */
export function joinCrc32(first: number, second: number, secondBytes: number): number {
  let power = 1 << 31; // x^0, because the highest bit is the lowest power
  for (let bytes = secondBytes, bit = 3; bytes > 0; bytes = Math.floor(bytes / 2), bit++)
    if (bytes % 2 === 1) power = multiply(POWERS[bit % POWERS.length] as number, power); // the powers repeat after 32
  return (multiply(power, first) ^ second) >>> 0;
}

/** x^1, x^2, x^4, x^8 and so on, modulo the polynomial. */
const POWERS: readonly number[] = buildPowers();

function buildPowers(): number[] {
  const powers = [1 << 30];
  // Each power is the square of the previous one.
  for (let n = 1; n < 32; n++) powers.push(multiply(powers[n - 1] as number, powers[n - 1] as number));
  return powers;
}

/** Multiplies two polynomials modulo the CRC polynomial. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let bit = 31, shifted = b; bit >= 0; bit--) {
    if ((a >>> bit) & 1) product ^= shifted;
    shifted = shifted & 1 ? (shifted >>> 1) ^ 0xedb88320 : shifted >>> 1;
  }
  return product;
}

/** zlib.crc32 exists since Node.js 20.15, and @types/node 20 may not declare it. */
const nativeCrc32 = (zlib as { crc32?: (data: Uint8Array, value?: number) => number }).crc32;

/** The slicing-by-4 algorithm (Kounavis and Berry 2005). Exported for the test that compares it with zlib. */
export function sliceBy4(bytes: Uint8Array, seed: number): number {
  let crc = ~seed;
  let i = 0;
  const whole = bytes.length & ~3;
  for (; i < whole; i += 4) {
    crc ^=
      (bytes[i] as number) |
      ((bytes[i + 1] as number) << 8) |
      ((bytes[i + 2] as number) << 16) |
      ((bytes[i + 3] as number) << 24); // i < whole, so all four bytes exist
    crc =
      (T3[crc & 0xff] as number) ^
      (T2[(crc >>> 8) & 0xff] as number) ^
      (T1[(crc >>> 16) & 0xff] as number) ^
      (T0[crc >>> 24] as number); // a byte indexes a table of 256
  }
  for (; i < bytes.length; i++) {
    // i < length, and a byte indexes a table of 256
    crc = (crc >>> 8) ^ (T0[(crc ^ (bytes[i] as number)) & 0xff] as number);
  }
  return ~crc >>> 0;
}
