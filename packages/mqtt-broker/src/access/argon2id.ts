// Argon2id (RFC 9106). Node.js 24.7 and later compute it natively on the thread pool. On older versions it is computed
// in JavaScript, in slices of a few milliseconds, so that it does not block other clients.

import crypto from 'node:crypto';
import { argon2idAsync } from '@noble/hashes/argon2.js';

export interface Argon2Costs {
  readonly salt: Buffer;
  readonly memoryKiB: number;
  readonly passes: number;
  readonly lanes: number;
  readonly keyBytes: number;
}

/** The type of crypto.argon2(), which the Node.js 20 typings lack. */
type NodeArgon2 = (
  algorithm: 'argon2id',
  parameters: Readonly<
    Record<'message' | 'nonce', Buffer> & Record<'parallelism' | 'tagLength' | 'memory' | 'passes', number>
  >,
  done: (error: Error | null, key: Buffer) => void,
) => void;

const SLICE_MS = 10;

export async function argon2id(password: Buffer, costs: Argon2Costs): Promise<Buffer> {
  const ofNode: unknown = Reflect.get(crypto, 'argon2');
  if (typeof ofNode === 'function') {
    try {
      return await derive(ofNode as NodeArgon2, password, costs); // provided by this Node.js
    } catch (error) {
      // This code means that Node.js was built with an OpenSSL that lacks Argon2.
      if ((error as { code?: unknown }).code !== 'ERR_CRYPTO_ARGON2_NOT_SUPPORTED') throw error; // any error
    }
  }
  const { salt, memoryKiB, passes, lanes, keyBytes } = costs;
  const options = { t: passes, m: memoryKiB, p: lanes, dkLen: keyBytes, asyncTick: SLICE_MS };
  return Buffer.from(await argon2idAsync(password, salt, options));
}

function derive(ofNode: NodeArgon2, password: Buffer, costs: Argon2Costs): Promise<Buffer> {
  const { salt, memoryKiB, passes, lanes, keyBytes } = costs;
  const parameters = {
    message: password,
    nonce: salt,
    parallelism: lanes,
    tagLength: keyBytes,
    memory: memoryKiB,
    passes,
  };
  return new Promise((resolve, reject) => {
    ofNode('argon2id', parameters, (error, key) => (error ? reject(error) : resolve(key)));
  });
}
