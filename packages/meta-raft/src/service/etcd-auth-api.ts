// Implements etcdserverpb.Auth, so that stock clients can pass the shared secret as `etcdctl --user NAME:SECRET`.
// Clients exchange the password for a token that they send with every call. Our token is the secret itself, which the
// node's gRPC server verifies.

import { createHash, timingSafeEqual } from 'node:crypto';
import { status } from '@grpc/grpc-js';
import type { AuthServer } from '../gen/etcdserverpb/rpc.js';
import { responseHeader, type ServiceContext } from './service-context.js';

/** On this error, clients that have credentials continue without them. */
const NOT_ENABLED = { code: status.FAILED_PRECONDITION, details: 'etcdserver: authentication is not enabled' };
const WRONG = {
  code: status.INVALID_ARGUMENT,
  details: 'etcdserver: authentication failed, invalid user ID or password',
};

export function createAuthService(context: ServiceContext): AuthServer {
  const { secret } = context;
  return {
    authenticate: ({ request }, callback) => {
      if (secret === undefined) callback(NOT_ENABLED);
      else if (!isSame(request.password, secret)) callback(WRONG);
      else callback(null, { header: responseHeader(context), token: secret });
    },
  };
}

/** Compares two secrets in constant time. */
function isSame(given: string, secret: string): boolean {
  const [one, other] = [given, secret].map((text) => createHash('sha256').update(text).digest());
  return one !== undefined && other !== undefined && timingSafeEqual(one, other);
}
