// The server side of SCRAM-SHA-256 (RFC 5802, RFC 7677), without channel binding:
//
//   client   n,,n=<user>,r=<nonce>
//   server   r=<combined nonce>,s=<salt>,i=<iterations>
//   client   c=biws,r=<combined nonce>,p=<proof>
//   server   v=<signature>
//
//   - Responses do not reveal whether a user exists. An unknown user gets a stable fake salt, and its proof always
//     fails.
//   - Malformed messages, mandatory extensions, channel binding and another user's authzid are rejected.

import { randomBytes, timingSafeEqual } from 'node:crypto';
import { acceptedWith } from './authenticator.js';
import type {
  EnhancedAuthenticator,
  EnhancedClient,
  EnhancedExchange,
  EnhancedStep,
} from './enhanced-authenticator.js';
import { saslPrep } from './sasl-prep.js';
import { hmac, SCRAM_ITERATIONS, type ScramVerifier, sha256 } from './scram-verifier.js';

/** A source of SCRAM verifiers. */
export interface ScramSource {
  /** The number of users that have a verifier. */
  readonly scramSize: number;
  scramOf(username: string): ScramVerifier | undefined;
  /** See UserSource. */
  loginOf?(username: string): string | undefined;
}

const NONCE_BYTES = 18;
const MESSAGE_BYTES_MAX = 4096;
const PRINTABLE = /^[\x21-\x2B\x2D-\x7E]+$/;

export class ScramAuthenticator implements EnhancedAuthenticator {
  readonly method = 'SCRAM-SHA-256';
  readonly #source: ScramSource;
  readonly #newNonce: () => string;
  /** The key from which the fake salts of unknown users are derived. */
  readonly #secret = randomBytes(32);

  /** `newNonce` must return unpredictable printable text without commas. */
  constructor(source: ScramSource, newNonce: () => string = () => randomBytes(NONCE_BYTES).toString('base64')) {
    this.#source = source;
    this.#newNonce = newNonce;
  }

  get hasNoUsers(): boolean {
    return this.#source.scramSize === 0;
  }

  begin(client?: EnhancedClient): EnhancedExchange {
    return new ScramExchange((username) => this.#userOf(username), this.#newNonce, client);
  }

  #userOf(username: string): ScramUser {
    const verifier = this.#source.scramOf(username);
    const login = () => this.#source.loginOf?.(username);
    if (verifier !== undefined) return { verifier, login, ifRefused: 'wrong user name or password' };
    const salt = hmac(this.#secret, username).subarray(0, 16);
    const dummy = { iterations: SCRAM_ITERATIONS, salt, storedKey: randomBytes(32), serverKey: randomBytes(32) };
    return { verifier: dummy, login, ifRefused: NO_VERIFIER };
  }
}

interface ScramUser {
  readonly verifier: ScramVerifier;
  readonly login: () => string | undefined;
  /** The reason to log on refusal. It is not sent to the client. */
  readonly ifRefused: string;
}

const NO_VERIFIER =
  'no SCRAM verifier is stored for this user name; a user whose password predates SCRAM must log in with it once, or get a new one (users add)';

interface FirstStep extends ScramUser {
  readonly username: string;
  readonly header: string;
  readonly clientFirstBare: string;
  readonly serverFirst: string;
  /** The nonces that the final message may carry. */
  readonly nonces: readonly string[];
}

class ScramExchange implements EnhancedExchange {
  readonly #userOf: (username: string) => ScramUser;
  readonly #newNonce: () => string;
  readonly #mayRepeatNonce: boolean;
  #firstStep: FirstStep | undefined;

  constructor(userOf: (username: string) => ScramUser, newNonce: () => string, client: EnhancedClient | undefined) {
    this.#mayRepeatNonce = client?.mayRepeatNonce ?? false;
    this.#userOf = userOf;
    this.#newNonce = newNonce;
  }

  next(data: Buffer | undefined): EnhancedStep {
    if (data === undefined || data.length > MESSAGE_BYTES_MAX) return refused('a message is missing, or too long');
    const text = data.toString('utf8');
    return this.#firstStep === undefined ? this.#first(text) : this.#final(text, this.#firstStep);
  }

  #first(text: string): EnhancedStep {
    const [, header = '', authzid, bare = '', name = '', clientNonce = ''] =
      /^([ny],(?:a=([^,]*))?,)(n=([^,]+),r=([^,]+)(?:,[a-zA-Z]=[^,]*)*)$/su.exec(text) ?? [];
    const username = decodeName(name);
    if (username === undefined || !PRINTABLE.test(clientNonce)) return refused('the first message is malformed');
    if (authzid !== undefined && decodeName(authzid) !== username)
      return refused('acting as another user is not supported');
    const user = this.#userOf(username);
    const { verifier } = user;
    const nonce = clientNonce + this.#newNonce();
    const serverFirst = `r=${nonce},s=${verifier.salt.toString('base64')},i=${verifier.iterations}`;
    const nonces = this.#mayRepeatNonce ? [nonce, clientNonce + nonce] : [nonce];
    this.#firstStep = { username, ...user, header, clientFirstBare: bare, serverFirst, nonces };
    return { kind: 'continue', data: Buffer.from(serverFirst) };
  }

  #final(text: string, begun: FirstStep): EnhancedStep {
    const { username, verifier, ifRefused, header, clientFirstBare, serverFirst, nonces } = begun;
    const [, withoutProof = '', binding = '', answeredNonce = '', proofText = ''] =
      /^(c=([\w+/=]+),r=([^,]+)(?:,[a-zA-Z]=[^,]*)*),p=([\w+/=]+)$/su.exec(text) ?? [];
    if (binding !== Buffer.from(header).toString('base64') || !nonces.includes(answeredNonce)) {
      return refused('the last message is malformed or belongs to another exchange');
    }
    const authMessage = `${clientFirstBare},${serverFirst},${withoutProof}`;
    const signature = hmac(verifier.storedKey, authMessage);
    const proof = Buffer.from(proofText, 'base64');
    if (proof.length !== signature.length) return refused('the proof has the wrong length');
    const clientKey = Buffer.from(proof.map((byte, i) => byte ^ (signature[i] ?? 0)));
    if (!timingSafeEqual(sha256(clientKey), verifier.storedKey)) return refused(ifRefused);
    const data = Buffer.from(`v=${hmac(verifier.serverKey, authMessage).toString('base64')}`);
    return { ...acceptedWith(username, begun.login()), data };
  }
}

const refused = (why: string): EnhancedStep => ({ kind: 'refused', why: `SCRAM-SHA-256: ${why}` });

/** Decodes `=2C` (comma) and `=3D` (equals sign). Returns undefined for any other use of `=` (RFC 5802 §5.1). */
function decodeName(name: string): string | undefined {
  if (/=(?!2C|3D)/u.test(name)) return undefined;
  return saslPrep(name.replaceAll('=2C', ',').replaceAll('=3D', '='));
}
