// The keys that verify tokens, from a file or from the issuer.

import { createHash } from 'node:crypto';
import {
  createLocalJWKSet,
  errors,
  type JWK,
  type JWTPayload,
  type JWTVerifyGetKey,
  type JWTVerifyOptions,
  jwtVerify,
} from 'jose';

export interface JwtKey {
  /** A hash of the key material. */
  readonly id: string;
  /** Throws JWKSNoMatchingKey if the token's header names another key or algorithm. */
  readonly select: JWTVerifyGetKey;
}

export interface VerifiedToken {
  readonly payload: JWTPayload;
  readonly keyId: string;
}

const hashOf = (material: string | Buffer): string => createHash('sha256').update(material).digest('base64url');

export const isPublicJwk = (jwk: JWK | null): boolean => /^(RSA|EC|OKP)$/.test(jwk?.kty ?? '') && jwk?.d === undefined;

/** A key without a `kid`, such as one from a PEM file, matches any `kid`. */
export function publicKey(jwk: JWK): JwtKey {
  const select = createLocalJWKSet({ keys: [jwk] });
  return {
    id: hashOf(JSON.stringify([jwk.n, jwk.e, jwk.x, jwk.y])),
    select: (header) => {
      if (header.alg.startsWith('HS')) throw new errors.JWKSNoMatchingKey();
      return select(jwk.kid === undefined ? { alg: header.alg } : header);
    },
  };
}

export function secretKey(secret: Buffer, { kid, alg }: JWK = {}): JwtKey {
  return {
    id: hashOf(secret),
    select: (header) => {
      const isOtherKey = kid !== undefined && header.kid !== undefined && header.kid !== kid;
      if (isOtherKey || !header.alg.startsWith(alg ?? 'HS')) throw new errors.JWKSNoMatchingKey();
      return secret;
    },
  };
}

export const removedKeyIds = (before: readonly JwtKey[], after: readonly JwtKey[]): string[] =>
  before.map(({ id }) => id).filter((id) => !after.some((key) => key.id === id));

/** Returns whether verifyToken() might succeed with other keys. */
export const isWrongKey = (error: unknown): boolean =>
  error instanceof errors.JWKSNoMatchingKey || error instanceof errors.JWSSignatureVerificationFailed;

/** Tries each key that matches the token's header. Rejects with a JOSEError if the token is invalid. */
export async function verifyToken(
  token: string,
  keys: readonly JwtKey[],
  options: JWTVerifyOptions,
): Promise<VerifiedToken> {
  let failure: unknown;
  for (const { id, select } of keys) {
    try {
      return { payload: (await jwtVerify(token, select, options)).payload, keyId: id };
    } catch (error) {
      // Any other error is that of an unusable key, which must not hide the remaining keys.
      if (error instanceof errors.JOSEError && !isWrongKey(error)) throw error;
      if (!(error instanceof errors.JWKSNoMatchingKey)) failure = error;
    }
  }
  throw failure ?? new errors.JWKSNoMatchingKey();
}
