// Reads `jwt.key_file`, which holds a PEM public key or certificate, a JSON Web Key Set, or a shared secret.

import { createPublicKey } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { decodePem, decodeText } from '@robustmq/stdx/text-file';
import { type FileContents, WatchedFiles } from '@robustmq/stdx/watched-files';
import { createLocalJWKSet, type JWTVerifyGetKey } from 'jose';
import { MqttError } from '../protocol/errors.js';

const SECRET_BYTES_MIN = 32;

/** The value is the keys to try, in order. Errors: INVALID_OPTION. */
export async function loadKeyFile(
  file: string,
  {
    algorithms,
    clock,
    logger,
  }: { readonly algorithms: readonly string[]; readonly clock: Clock; readonly logger: Logger },
): Promise<WatchedFiles<readonly JWTVerifyGetKey[]>> {
  const read = async () => {
    const bytes = await readFile(file).catch((error: unknown) => {
      throw new MqttError('INVALID_OPTION', `cannot read jwt.key_file ${file}: ${errorMessage(error)}`);
    });
    return new Map([[file, bytes]]);
  };
  const parse = (contents: FileContents) => parseKeys(file, contents.get(file) ?? Buffer.alloc(0), algorithms);
  const keys = await WatchedFiles.load({ what: 'the JWT key file', read, parse, clock, logger });
  keys.onReload = (outcome) => {
    if (outcome === 'replaced') logger.info({ file }, 'the JWT key file was reloaded');
  };
  return keys;
}

function parseKeys(file: string, bytes: Buffer, algorithms: readonly string[]): readonly JWTVerifyGetKey[] {
  const invalid = (why: string) => new MqttError('INVALID_OPTION', `jwt.key_file ${file} ${why}`);
  const pem = decodePem(bytes);
  const isPem = pem.includes('-----BEGIN');
  const text = textOf(bytes);
  const symmetric = algorithms.filter((one) => one.startsWith('HS'));
  if (!isPem && symmetric.length === algorithms.length) {
    // The secret may be text saved by an editor, or raw bytes. The file does not show which, so both are tried.
    const raw = bytes.at(-1) === 0x0a ? bytes.subarray(0, -1) : bytes;
    const secret = text === undefined ? raw : Buffer.from(text.replace(/[\r\n]+$/, ''));
    if (secret.length < SECRET_BYTES_MIN)
      throw invalid(`has ${secret.length} bytes: a secret needs at least ${SECRET_BYTES_MIN}`);
    const readings = [secret, Buffer.from(text?.trim() ?? ''), raw].filter(({ length }) => length >= SECRET_BYTES_MIN);
    return readings.filter((key, at) => at === 0 || !key.equals(secret)).map((key) => async () => key);
  }
  const isJson = !isPem && text?.trimStart().startsWith('{') === true;
  if (!isPem && !isJson) throw invalid('is a secret, but jwt.algorithms require a public key in PEM or a JWKS in JSON');
  // A public key must not be used as an HMAC secret, because anyone could then sign tokens.
  if (symmetric.length > 0) throw invalid('is a public key that does not match jwt.algorithms');
  try {
    if (isJson) return [keySetOf(text)];
    const key = createPublicKey(pem);
    return [async () => key];
  } catch (error) {
    // A JSON syntax error quotes the file, so its message is omitted.
    throw invalid(`is not a public key: ${error instanceof SyntaxError ? 'its JSON is invalid' : errorMessage(error)}`);
  }
}

function keySetOf(text: string): JWTVerifyGetKey {
  const json = JSON.parse(text);
  const keys = json.keys ?? [json];
  const isUsable = Array.isArray(keys) && keys.some((key) => /^(RSA|EC|OKP)$/.test(key?.kty) && key.d === undefined);
  if (!isUsable) throw new MqttError('INVALID_OPTION', 'its JSON is not a JWKS with a public key');
  return createLocalJWKSet({ keys });
}

function textOf(bytes: Buffer): string | undefined {
  try {
    return decodeText(bytes, 'the key');
  } catch {
    return undefined;
  }
}
