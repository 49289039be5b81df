import cluster from 'node:cluster';
import type { Server } from 'node:net';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { LOADED_TWICE_ADVICE } from '@robustmq/stdx/module-copies';
import { isOwnPort } from '@robustmq/stdx/own-ports';
import type { FileStatus } from '@robustmq/stdx/watched-files';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import type { LoginBackpressure } from '../../limits/login-backpressure.js';
import type { LoginAllowance, RequestCredits } from '../../limits/login-pacer.js';
import type { OpenSocketLimiter } from '../../limits/open-socket-limiter.js';
import type { RefusalLog } from '../../limits/refused-connection-log.js';
import { MqttError } from '../../protocol/errors.js';
import type { OnThrottle } from './accept-throttle.js';
import type { ResolvedListener } from './listener-options.js';
import type { SocketAcceptor } from './socket-acceptor.js';
import type { TlsCredentials, TlsCredentialsDeps } from './tls-credentials.js';
import { addressOf, type ClientTransport, type OnRevocationList } from './transport.js';

/** An open endpoint that accepts client connections. */
export interface Listener {
  readonly kind: 'tcp' | 'tls' | 'ws' | 'wss' | 'quic';
  /** The listener's URL, such as `mqtt://127.0.0.1:1883`, `wss://[::]:8084/mqtt` or `mqtt-quic://0.0.0.0:14567`. */
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /** Reloads the certificate files immediately. Absent without TLS. */
  readonly renew?: () => Promise<unknown>;
  /** The state of those files. */
  readonly files?: FileStatus | undefined;
  /** Stops accepting connections and leaves existing ones open. Resolves when the address is free. */
  close(): Promise<void>;
}

/** Takes ownership of a new connection, or closes it if the connection limit is reached. */
export type Accept = (transport: ClientTransport) => void;

/** Binds and listens. Errors: ADDRESS_IN_USE, INVALID_OPTION, PACKAGE_MISSING. */
export type OpenListener = (options: ResolvedListener, deps: OpenListenerDeps) => Promise<Listener>;

export interface OpenListenerDeps {
  readonly accept: Accept;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly refusals: RefusalLog;
  /** Timeout in milliseconds for each of the PROXY header, the ClientHello and the WebSocket request. */
  readonly connectTimeoutMs: number;
  /** The open sockets of all listeners of the broker. */
  readonly sockets: OpenSocketLimiter;
  readonly backpressure?: LoginBackpressure | undefined;
  /** @internal Shared by all listeners of this process. Default: unlimited. */
  readonly allowance?: LoginAllowance | undefined;
  /** @internal Refills the allowances of listener processes. Default: at once. */
  readonly requestCredits?: RequestCredits | undefined;
  /** @internal */
  readonly onThrottle?: OnThrottle | undefined;
  readonly limitReporter: Pick<LimitViolationReporter, 'report'>;
  /** Whether other processes share the port, with the kernel distributing connections. Default false. */
  readonly reusePort?: boolean | undefined;
  /** Whether workers of node:cluster must not share the port. Default false. */
  readonly exclusive?: boolean | undefined;
  /** TLS session ticket keys shared by those processes. */
  readonly ticketKeys?: Buffer | undefined;
  /** @internal */
  readonly onRevocationList?: OnRevocationList | undefined;
  /** @internal */
  readonly lockout?: TlsCredentialsDeps['lockout'];
  /** @internal */
  readonly onHandshake?: TlsCredentialsDeps['onHandshake'];
  /** Maximum packet size in bytes for accepted clients and for unauthenticated clients. */
  readonly packetBytes: { readonly afterConnect: number; readonly beforeConnect: number };
}

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** The dependencies common to all kinds of listener. */
export interface ListenDeps extends Address {
  /** The length of the kernel's accept queue. */
  readonly backlog: number;
  readonly reusePort: boolean;
  readonly exclusive: boolean;
  readonly connectTimeoutMs: number;
  readonly clock: Clock;
  /** Undefined without TLS. */
  readonly credentials: TlsCredentials | undefined;
  readonly refusals: RefusalLog;
  /** Creates the acceptor that listens on behalf of the server `behind`. */
  acceptorFor(behind: Server, options: { readonly allowHalfOpen: boolean }): SocketAcceptor;
}

const WORKER_ADVICE =
  "Workers of node:cluster or pm2 can share an MQTT port only with createClusterBroker() of 'robustmq/cluster'";

/** Creates the error for a failed bind, including advice on how to fix it. */
export function bindError({ host, port }: Address, error: unknown): MqttError {
  const code = typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined;
  const address = addressOf({ address: host, port });
  const inUse = isOwnPort(port)
    ? `this process already listens there; choose another port. ${LOADED_TWICE_ADVICE}`
    : `another process listens there; stop it, or choose another port${cluster.isWorker ? `. ${WORKER_ADVICE}` : ''}`;
  const advice =
    code === 'EADDRINUSE'
      ? inUse
      : code === 'EACCES'
        ? 'ports below 1024 need a privilege; choose a higher one, or grant CAP_NET_BIND_SERVICE'
        : code === 'EADDRNOTAVAIL'
          ? 'no interface of this machine has that address; use one that it has, or :: for all'
          : errorMessage(error);
  const failure = new MqttError('ADDRESS_IN_USE', `cannot listen on ${address}: ${code ?? 'unknown'}: ${advice}`, {
    cause: error,
  });
  failure.bind = { host, port, errno: typeof code === 'string' ? code : undefined };
  return failure;
}
