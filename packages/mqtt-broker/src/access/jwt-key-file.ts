// Reads `jwt.key_file`, which holds PEM public keys or certificates, a JSON Web Key Set, or a shared secret.

import { createPublicKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { decodePem, decodeText } from '@robustmq/stdx/text-file';
import { type FileContents, WatchedFiles } from '@robustmq/stdx/watched-files';
import type { JWK } from 'jose';
import { MqttError } from '../protocol/errors.js';
import { isPublicJwk, type JwtKey, publicKey, removedKeyIds, secretKey } from './jwt-keys.js';
import { hasPublicKey } from './public-key-material.js';

const SECRET_BYTES_MIN = 32;
const PEM_BLOCK = /-----BEGIN (?!EC PARAMETERS).*?(?=-----BEGIN |$)/gs;
const NOT_A_SECRET =
  'is a public key that does not match jwt.algorithms: HS256, HS384 and HS512 need a secret. List only the algorithm of the key, such as RS256';

interface KeyFileOptions {
  readonly algorithms: readonly string[];
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onRemoved: (keyIds: readonly string[]) => void;
}

type Invalid = (why: string) => MqttError;

/** The value is the keys to try, in order. Errors: INVALID_OPTION. */
export async function loadKeyFile(
  file: string,
  { algorithms, clock, logger, onRemoved }: KeyFileOptions,
): Promise<WatchedFiles<readonly JwtKey[]>> {
  const read = async () => {
    const bytes = await readFile(file).catch((error: unknown) => {
      throw new MqttError('INVALID_OPTION', `cannot read jwt.key_file ${file}: ${errorMessage(error)}`);
    });
    return new Map([[file, bytes]]);
  };
  const parse = (contents: FileContents) => parseKeys(file, contents.get(file) ?? Buffer.alloc(0), algorithms);
  const keys = await WatchedFiles.load({ what: 'the JWT key file', read, parse, clock, logger });
  keys.onReload = (outcome, before) => {
    if (outcome !== 'replaced') return;
    logger.info({ file }, 'the JWT key file was reloaded');
    onRemoved(removedKeyIds(before, keys.value));
  };
  return keys;
}

function parseKeys(file: string, bytes: Buffer, algorithms: readonly string[]): readonly JwtKey[] {
  const invalid: Invalid = (why) => new MqttError('INVALID_OPTION', `jwt.key_file ${file} ${why}`);
  const needsSecret = algorithms.some((one) => one.startsWith('HS'));
  const needsPublicKey = algorithms.some((one) => !one.startsWith('HS'));
  const text = textOf(bytes) ?? '';
  if (/^\s*[{[]/.test(text) && (!needsSecret || text.includes('"kty"'))) {
    const jwks = parseJwks(text, invalid);
    const secrets = needsSecret ? jwks.filter((jwk) => jwk?.kty === 'oct' && jwk.use !== 'enc') : [];
    const publicKeys = jwks.filter(isPublicJwk);
    if (needsSecret && secrets.length === 0) throw invalid(NOT_A_SECRET);
    if (needsPublicKey && publicKeys.length === 0)
      throw invalid('is not a public key: its JSON is not a JWKS with a public key');
    const secretOf = (jwk: JWK) => secretKey(checkSecret(Buffer.from(`${jwk.k ?? ''}`, 'base64url'), invalid), jwk);
    return [...secrets.map(secretOf), ...publicKeys.map(publicKey)];
  }
  if (!needsPublicKey) return parseSecret(bytes, invalid);
  const blocks = decodePem(bytes).toString('latin1').match(PEM_BLOCK);
  if (blocks === null)
    throw invalid(
      `is ${hasPublicKey(bytes) ? 'in an unsupported format' : 'a secret'}, but jwt.algorithms require a public key in PEM or a JWKS in JSON`,
    );
  if (needsSecret) throw invalid(NOT_A_SECRET);
  try {
    const signers = blocks.filter((block, index) => !isIssuerOf(block, blocks[index - 1] ?? ''));
    return signers.map((block) => publicKey({ ...createPublicKey(block).export({ format: 'jwk' }) }));
  } catch (error) {
    throw invalid(`is not a public key: ${errorMessage(error)}`);
  }
}

/** In a certificate chain, only the first key signs tokens. */
function isIssuerOf(block: string, previous: string): boolean {
  if (![block, previous].every((one) => one.startsWith('-----BEGIN CERTIFICATE'))) return false;
  return new X509Certificate(previous).verify(createPublicKey(block));
}

/** Accepts a key set, a list of keys, or one key. */
function parseJwks(text: string, invalid: Invalid): JWK[] {
  try {
    const json = JSON.parse(text);
    return Array.isArray(json) ? json : [json.keys ?? json].flat();
  } catch {
    throw invalid('is not a public key: its JSON is invalid'); // the syntax error would quote the file
  }
}

/** The secret may be text saved by an editor, or raw bytes. The file does not show which, so both are tried. */
function parseSecret(bytes: Buffer, invalid: Invalid): JwtKey[] {
  if (hasPublicKey(bytes)) throw invalid(NOT_A_SECRET);
  const text = textOf(bytes);
  const raw = bytes.at(-1) === 0x0a ? bytes.subarray(0, -1) : bytes;
  const secret = checkSecret(text === undefined ? raw : Buffer.from(text.replace(/[\r\n]+$/, '')), invalid);
  const others = [Buffer.from(text?.trim() ?? ''), raw].filter(
    (key) => key.length >= SECRET_BYTES_MIN && !key.equals(secret),
  );
  return [secret, ...others].map((key) => secretKey(key));
}

function checkSecret(secret: Buffer, invalid: Invalid): Buffer {
  if (hasPublicKey(secret)) throw invalid(NOT_A_SECRET);
  if (secret.length >= SECRET_BYTES_MIN) return secret;
  throw invalid(`has ${secret.length} bytes: a secret needs at least ${SECRET_BYTES_MIN}`);
}

function textOf(bytes: Buffer): string | undefined {
  try {
    return decodeText(bytes, 'the key');
  } catch {
    return undefined;
  }
}
