// The metadata client's options, with their defaults and the reasons for them.

import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { LoggerOption } from '@robustmq/stdx/logger';
import type { GroupName } from '../driver/group-id.js';
import { check, MetaError } from '../errors.js';
import type { RpcCredentials } from '../rpc-credentials.js';
import type { RequestLimits } from './call-to-command-mapping.js';
import type { KnownMembers } from './member-discovery.js';
import type { TlsOption } from './tls-option.js';

/** The options that all remote clients share. */
export interface ClientOptions {
  /** A pino logger or `console`. Default: nothing is logged. */
  readonly logger?: LoggerOption | undefined;
  /** Default: the system clock. */
  readonly clock?: Clock | undefined;
}

export interface ConnectMetaOptions extends ClientOptions {
  /** The Raft group to use. Default `metadata`. */
  readonly group?: GroupName;
  /**
   * The host:port of metadata nodes. One live node is enough, because each serves all requests and lists the other
   * members. Settings: `meta.peers` or `join`.
   */
  readonly endpoints: readonly string[];
  /** Members previously reported through `onMembers`. They are used as additional endpoints. Default: none. */
  readonly members?: KnownMembers | undefined;
  /** The shared secret, sent as `authorization: Bearer <secret>`. Required if the cluster has one. Default: none. */
  readonly secret?: string | undefined;
  /** Mutual TLS, required if the nodes use it. Default: plaintext. */
  readonly tls?: TlsOption | undefined;
  /** The cluster name, for `tls: 'from-secret'`. Default `robustmq`. */
  readonly clusterName?: string;
  /** Your own grpc-js channel credentials, instead of `tls`. Default: none. */
  readonly credentials?: RpcCredentials;
  /**
   * The timeout for a call including retries, in milliseconds. Default 10,000, longer than any election; range 1 to
   * 600,000.
   */
  readonly requestTimeoutMs?: number;
  /**
   * The timeout for one attempt, after which the next member is tried, in milliseconds. Default 3,000; range 1 to
   * 600,000.
   */
  readonly attemptTimeoutMs?: number;
  /**
   * When to retry a write.
   *   - `deduplicated` (default) also retries writes with an unknown outcome, because the RobustMQ service applies them
   *     only once. Writes share one stream if the service supports it.
   *   - `when-safe` is for services without deduplication. It retries only writes that definitely failed or are
   *     idempotent. Each write uses its own call.
   */
  readonly writeRetries?: 'deduplicated' | 'when-safe';
}

export interface ConnectEtcdOptions extends ClientOptions {
  /** `host:port`, `http://host:port`, or `https://host:port` for TLS. All endpoints must use the same scheme. */
  readonly endpoints: readonly string[];
  /** A key prefix that is invisible to users of the client. At most 256 bytes; default none. */
  readonly namespace?: string;
  /**
   * The credentials, if etcd has authentication enabled. Default: none. Settings: `meta.etcd.username` and `password`.
   */
  readonly user?: { readonly name: string; readonly password: string };
  /**
   * PEM data for https endpoints: the trusted CAs (by default the system's), and the client certificate and key.
   * Settings: `meta.etcd.ca`, `cert` and `key`.
   */
  readonly tls?: { readonly ca?: Buffer; readonly cert?: Buffer; readonly key?: Buffer };
  /**
   * The timeout for a call including retries, in milliseconds. Default 10,000, above etcd's own 7 s; range 1 to
   * 600,000.
   */
  readonly requestTimeoutMs?: number;
  /** The timeout for one attempt of a retryable call, in milliseconds. Default 3,000; range 1 to 600,000. */
  readonly attemptTimeoutMs?: number;
}

/**
 *   keyBytesMax      4 KiB: keys are names, and every replica and watcher holds them in memory
 *   requestBytesMax  1.5 MiB, as in etcd: a larger entry would delay heartbeats
 *   operationsMax    128, as in etcd: one apply stays far below a heartbeat interval
 */
export const DEFAULT_REQUEST_LIMITS: RequestLimits = {
  keyBytesMax: 4 * KiB,
  requestBytesMax: 1.5 * MiB,
  operationsMax: 128,
};

/** The timeout for a call including retries. It exceeds any election at the default timing. */
export const REQUEST_TIMEOUT_MS = 10_000;
/** The timeout for one attempt, after which the next member is tried. */
const ATTEMPT_TIMEOUT_MS = 3_000;
const TIMEOUT_MS_MAX = 600_000;

export interface ResolvedConnectOptions {
  readonly requestTimeoutMs: number;
  readonly attemptTimeoutMs: number;
  readonly writeRetries: 'deduplicated' | 'when-safe';
  readonly limits: RequestLimits;
}

/** Applies the defaults. Throws MetaError INVALID for an option out of range. */
export function resolveConnectOptions(given: Omit<ConnectMetaOptions, 'tls'>): ResolvedConnectOptions {
  const requestTimeoutMs = given.requestTimeoutMs ?? REQUEST_TIMEOUT_MS;
  return {
    requestTimeoutMs: milliseconds('requestTimeoutMs', requestTimeoutMs),
    attemptTimeoutMs: milliseconds('attemptTimeoutMs', given.attemptTimeoutMs ?? ATTEMPT_TIMEOUT_MS),
    writeRetries: given.writeRetries ?? 'deduplicated',
    limits: DEFAULT_REQUEST_LIMITS,
  };
}

const NAMESPACE_BYTES_MAX = 256;
const ETCD_ENDPOINT = /^(?:(https?):\/\/)?(.*)$/;

export interface ResolvedEtcdOptions extends Omit<ResolvedConnectOptions, 'writeRetries'> {
  readonly addresses: readonly string[];
  readonly namespace: string;
  readonly user: { readonly name: string; readonly password: string } | undefined;
  /** Undefined for plaintext. */
  readonly tls: { readonly ca?: Buffer; readonly cert?: Buffer; readonly key?: Buffer } | undefined;
}

/** Applies the defaults. Throws MetaError INVALID for an option out of range. */
export function resolveEtcdOptions(given: ConnectEtcdOptions): ResolvedEtcdOptions {
  for (const name of ['ca', 'cert', 'key'] as const) {
    const pem = check.object('tls', given.tls ?? {})[name];
    if (pem !== undefined) check.bytes(`tls.${name}`, pem);
  }
  const { writeRetries: _, ...connect } = resolveConnectOptions(given);
  const endpoints = given.endpoints.map((endpoint) => {
    const [, scheme = 'http', address = ''] = ETCD_ENDPOINT.exec(endpoint) ?? [];
    return { scheme, address };
  });
  const schemes = new Set(endpoints.map(({ scheme }) => scheme));
  if (schemes.size > 1)
    throw new MetaError('INVALID', 'Some etcd endpoints use https and others do not. Use the same scheme for all.');
  const encrypted = schemes.has('https');
  if (given.tls && !encrypted) {
    throw new MetaError('INVALID', 'Certificates for etcd are given, but its endpoints are not https://host:port.');
  }
  if ((given.tls?.cert === undefined) !== (given.tls?.key === undefined)) {
    throw new MetaError('INVALID', 'A client certificate for etcd needs both cert and key.');
  }
  const { namespace = '' } = given;
  if (Buffer.byteLength(namespace) > NAMESPACE_BYTES_MAX) {
    throw new MetaError('INVALID', `The namespace has more than ${NAMESPACE_BYTES_MAX} bytes.`);
  }
  return {
    ...connect,
    addresses: endpoints.map(({ address }) => address),
    namespace,
    user: given.user,
    tls: encrypted ? (given.tls ?? {}) : undefined,
  };
}

export function milliseconds(name: string, value: number, msMax = TIMEOUT_MS_MAX): number {
  if (Number.isFinite(value) && value >= 1 && value <= msMax) return value;
  throw new MetaError('INVALID', `${name} is ${value}. It must be from 1 to ${msMax} milliseconds.`);
}
