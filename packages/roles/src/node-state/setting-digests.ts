// Compares the settings of brokers by keyed digests, so that no value leaves its node. Pure.
//
//   mqtt.acl.rules=Zm9vYmFy mqtt.auth.password_file=YmF6cXV4

import { createHmac } from 'node:crypto';
import type { FileStatus } from '@robustmq/stdx/watched-files';

const DIGEST_CHARACTERS = 8;

export class SettingDigests {
  readonly #secret: string;
  readonly #digests = new Map<string, string>();
  /** The file that each `*_file` setting names. It is compared by its content, which may change at any time. */
  readonly #paths = new Map<string, string>();

  constructor(settings: ReadonlyMap<string, unknown>, secret = '') {
    this.#secret = secret;
    for (const [key, value] of settings) {
      this.#digests.set(key, digestOf(value, secret));
      if (key.endsWith('_file') && typeof value === 'string') this.#paths.set(key, value);
    }
  }

  /** Returns the digests in the format shown above. A file that is among `files` is represented by its content. */
  encode(files: readonly FileStatus[]): string {
    return Array.from(this.#digests, ([key, digest]) => {
      const path = this.#paths.get(key);
      const [content] = path === undefined ? [] : files.flatMap((file) => file.digestOf?.(path) ?? []);
      return `${key}=${content === undefined ? digest : hmacOf(content, this.#secret)}`;
    }).join(' ');
  }
}

const hmacOf = (text: string, secret: string): string =>
  createHmac('sha256', secret).update(text).digest('base64url').slice(0, DIGEST_CHARACTERS);

export const digestOf = (value: unknown, secret = ''): string => hmacOf(JSON.stringify(value, withSortedKeys), secret);

function withSortedKeys(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const entries = value instanceof Map ? [...value] : Object.entries(value);
  return entries.sort(([one], [other]) => (one < other ? -1 : 1));
}

export function decodeDigests(encoded: string): Record<string, string> {
  const entries = encoded === '' ? [] : encoded.split(' ');
  return Object.fromEntries(
    entries.map((entry) => [entry.slice(0, -DIGEST_CHARACTERS - 1), entry.slice(-DIGEST_CHARACTERS)]),
  );
}
