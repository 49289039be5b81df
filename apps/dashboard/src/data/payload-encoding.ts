import type { Payload } from './api-types.js';

/** Returns undefined for a binary payload. */
export const textOf = ({ data, encoding }: Payload): string | undefined => (encoding === 'utf8' ? data : undefined);

export const decodeBase64 = (data: string): Uint8Array<ArrayBuffer> =>
  Uint8Array.from(atob(data), (character) => character.charCodeAt(0));

/** Returns a text payload as it is, and a binary one in hexadecimal, up to `lengthMax` characters. */
export function displayText({ data, encoding }: Payload, lengthMax = Number.POSITIVE_INFINITY): string {
  if (encoding === 'utf8') return data.slice(0, lengthMax);
  // Four characters of Base64 are six hexadecimal digits.
  const start = decodeBase64(data.slice(0, 4 * Math.ceil(lengthMax / 6)));
  return Array.from(start, (byte) => byte.toString(16).padStart(2, '0'))
    .join('')
    .slice(0, lengthMax);
}
