import { createHash, timingSafeEqual } from 'node:crypto';

/** Returns a test of whether an `authorization` header has one of the secrets. */
export function bearerCheck(secrets: readonly string[]): (header: string | Buffer | undefined) => boolean {
  const expected = secrets.map((secret) => digest(`Bearer ${secret}`));
  return (header) => header !== undefined && expected.some((one) => timingSafeEqual(digest(header), one));
}

/** Digests have a fixed length, which allows a constant-time comparison. */
function digest(text: string | Buffer): Buffer {
  return createHash('sha256').update(text).digest();
}
