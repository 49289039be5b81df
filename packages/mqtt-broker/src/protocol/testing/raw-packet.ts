// Builds packets byte by byte for tests, including invalid packets. It avoids the encoder, which could share a bug with
// the decoder.

export type Part = number | string | Buffer | readonly number[];

/**
 * Concatenates the parts. A number becomes one byte, a string becomes UTF-8 with a two-byte length prefix, and bytes
 * are copied as is.
 */
export function bytesOf(parts: readonly Part[]): Buffer {
  return Buffer.concat(
    parts.map((part) => {
      if (typeof part === 'number') return Buffer.from([part]);
      if (typeof part !== 'string') return Buffer.from(part);
      const text = Buffer.from(part, 'utf8');
      return Buffer.concat([Buffer.from([text.length >> 8, text.length & 0xff]), text]);
    }),
  );
}

export function varInt(value: number): number[] {
  const bytes: number[] = [];
  let rest = value;
  do {
    const more = rest >= 0x80;
    bytes.push((rest & 0x7f) | (more ? 0x80 : 0));
    rest = Math.floor(rest / 0x80);
  } while (rest > 0);
  return bytes;
}

/** Builds a packet with the correct remaining length. */
export function rawPacket(first: number, ...parts: readonly Part[]): Buffer {
  const body = bytesOf(parts);
  return Buffer.concat([Buffer.from([first, ...varInt(body.length)]), body]);
}

/** Builds a property section with its length prefix. */
export function rawProperties(...parts: readonly Part[]): Buffer {
  const body = bytesOf(parts);
  return Buffer.concat([Buffer.from(varInt(body.length)), body]);
}
