import type { handleUnaryCall, ServerUnaryCall } from '@grpc/grpc-js';
import { IDENTITY_KEYS } from '../client/request-id-headers.js';
import { toRpcFailure } from '../client/rpc-status.js';
import { MetaError } from '../errors.js';
import type { RequestIdentity } from '../state/command.js';

/** Wraps an async function as a unary gRPC handler that reports errors in etcd's format. */
export function unary<Request, Response>(
  serve: (request: Request, call: ServerUnaryCall<Request, Response>) => Promise<Response>,
): handleUnaryCall<Request, Response> {
  return (call, callback) => {
    serve(call.request, call).then(
      (response) => callback(null, response),
      (error: unknown) => callback(toRpcFailure(error)),
    );
  };
}

/** Returns the request's identity for deduplication, if the client sent one. Stock etcd clients do not. */
export function identityOf(call: ServerUnaryCall<unknown, unknown>): { readonly identity?: RequestIdentity } {
  const read = (key: string) => call.metadata.get(key)[0]?.toString();
  const client = read(IDENTITY_KEYS.client);
  if (client === undefined) return {};
  const number = (key: string) => {
    const value = Number(read(key));
    if (Number.isSafeInteger(value) && value >= 0) return value;
    throw new MetaError('INVALID', `The metadata ${key} of the request is not a non-negative integer.`);
  };
  return {
    identity: {
      client,
      sequence: number(IDENTITY_KEYS.sequence),
      settledBelow: number(IDENTITY_KEYS.settledBelow),
      attempt: number(IDENTITY_KEYS.attempt),
    },
  };
}
