// SASL authentication with a Kafka broker.

import { createHash, createHmac, pbkdf2, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { BridgeError } from '../errors.js';
import type { KafkaConnection } from './kafka-connection.js';
import { saslAuthenticateRequest, saslHandshakeRequest } from './requests.js';

/** Strongest first. */
export const MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN'] as const;
export type Mechanism = (typeof MECHANISMS)[number];

export interface User {
  readonly name: string;
  readonly password: string;
}

const derive = promisify(pbkdf2);
type ScramHash = 'sha256' | 'sha512';

const UNSUPPORTED_MECHANISM = 33;
const ILLEGAL_SASL_STATE = 34;
/**
 * The maximum iteration count, which takes about one second of CPU time. RFC 7677 requires at least 4,096 iterations.
 */
const ITERATIONS_MAX = 1_000_000;

/** Resolves with false if the broker does not offer the mechanism. Errors: REFUSED, UNREACHED. */
export async function authenticate(connection: KafkaConnection, user: User, mechanism: Mechanism): Promise<boolean> {
  const { errorCode } = await connection.request(saslHandshakeRequest(mechanism));
  if (errorCode === UNSUPPORTED_MECHANISM) return false;
  if (errorCode === ILLEGAL_SASL_STATE) throw refused('this Kafka listener does not use SASL: remove username');
  if (errorCode !== 0) throw refused(`Kafka authentication failed with error ${errorCode}`);
  if (mechanism === 'PLAIN') await exchange(connection, `\0${user.name}\0${user.password}`);
  else await authenticateWithScram(connection, user, mechanism === 'SCRAM-SHA-512' ? 'sha512' : 'sha256');
  return true;
}

async function authenticateWithScram(
  connection: KafkaConnection,
  { name, password }: User,
  hash: ScramHash,
): Promise<void> {
  const nonce = randomBytes(18).toString('base64');
  const first = `n=${name.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`;
  const challenge = await exchange(connection, `n,,${first}`);
  const { finalMessage, serverProof } = await scramFinalMessage({ first, challenge, password }, hash);
  if (fieldsOf(await exchange(connection, finalMessage)).v !== serverProof)
    throw refused('the SCRAM server signature is invalid: the server is not the expected Kafka broker');
}

/** Computes the SCRAM client-final message and the expected server signature (RFC 5802). Errors: REFUSED. */
export async function scramFinalMessage(
  { first, challenge, password }: { readonly first: string; readonly challenge: string; readonly password: string },
  hash: ScramHash,
): Promise<{ readonly finalMessage: string; readonly serverProof: string }> {
  const { r = '', s = '', i = '' } = fieldsOf(challenge);
  const iterations = Number(i);
  if (!r.startsWith(fieldsOf(first).r ?? ' ') || !(iterations > 0 && iterations <= ITERATIONS_MAX))
    throw refused('Kafka sent an invalid SCRAM challenge');
  const salted = await derive(password, Buffer.from(s, 'base64'), iterations, hash === 'sha512' ? 64 : 32, hash);
  const sign = (key: Buffer, text: string): Buffer => createHmac(hash, key).update(text).digest();
  const finalMessage = `c=biws,r=${r}`;
  const all = `${first},${challenge},${finalMessage}`;
  const key = sign(salted, 'Client Key');
  const signature = sign(createHash(hash).update(key).digest(), all);
  const proof = Buffer.from(key.map((byte, at) => byte ^ (signature[at] ?? 0)));
  return {
    finalMessage: `${finalMessage},p=${proof.toString('base64')}`,
    serverProof: sign(sign(salted, 'Server Key'), all).toString('base64'),
  };
}

/** Sends a SASL message and resolves with the response. Some servers just close the connection on a wrong password. */
async function exchange(connection: KafkaConnection, text: string): Promise<string> {
  const { errorCode, why, authBytes } = await connection
    .request(saslAuthenticateRequest(text))
    .catch((cause: unknown) => {
      throw new BridgeError('UNREACHED', `${errorMessage(cause)} during authentication: check username and password`, {
        cause,
      });
    });
  if (errorCode !== 0) throw refused(`Kafka authentication failed${why && `: ${why}`}`);
  return authBytes;
}

/** Parses `a=1,b=2`. */
const fieldsOf = (text: string): Readonly<Partial<Record<'r' | 's' | 'i' | 'v', string>>> =>
  Object.fromEntries(text.split(',').map((field) => [field.slice(0, 1), field.slice(2)]));

const refused = (why: string): BridgeError => new BridgeError('REFUSED', why);
