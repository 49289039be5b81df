import type { ConnectionOptions } from 'node:tls';
import type { LoggerOption } from '@robustmq/stdx/logger';
import type { ApplicationMessage } from '../../protocol/application-message.js';
import type { ReceivedRequest, Reply, RequestOptions } from '../requests/request-types.js';
import type { QueueWorker, WorkContext, WorkHandler, WorkOptions } from '../workers/worker-types.js';

export interface ConnectOptions {
  /** One address, or those of a cluster's brokers, which are tried in order: mqtt://, mqtts://, ws:// or wss://. */
  readonly url: string | readonly string[];
  readonly username?: string | undefined;
  /** A function is called for each connection, and before a worker's token expires. It should refresh early. */
  readonly password?: string | (() => string | Promise<string>) | undefined;
  /** The options of Node's `tls.connect()`, such as `ca`, `cert` and `key`. A function is called for each connection. */
  readonly tls?: ConnectionOptions | (() => ConnectionOptions | Promise<ConnectionOptions>) | undefined;
  /** Receives failed jobs and lost connections. Default: warnings go to stderr. */
  readonly logger?: LoggerOption | undefined;
}

/** The other options of an embedded worker belong to the queue, which an operator declares. */
export type ClientWorkOptions = Pick<WorkOptions, 'concurrency' | 'closeTimeoutMs'>;

/** A client of a RobustMQ server. It keeps the process alive until it is closed. */
export interface Client extends AsyncDisposable {
  /**
   * Runs the handler for the jobs of a declared queue, on a connection of its own, which it restores when it is lost.
   * Errors: QUEUE_NOT_FOUND, QUEUE_CONFLICT, NOT_AUTHORIZED, QUOTA_EXCEEDED, UNSUPPORTED_PROTOCOL_VERSION (the server
   * lacks the worker protocol), CONNECTION_CLOSED, ENGINE_CLOSED, INVALID_ARGUMENT, INVALID_OPTION.
   */
  work(
    queue: string,
    topicFilter: string,
    handler: WorkHandler<Required<WorkContext>>,
    options?: ClientWorkOptions,
  ): Promise<QueueWorker>;
  /**
   * Publishes at QoS 1 or 0, in the order of the calls. At QoS 1, it resolves once the server has stored the message
   * for its queues, or with a warning if nothing takes it. After a lost connection, the pending messages are sent again
   * if all have QoS 1 and an `idempotencyKey`. An error has `next: 'unknown'` if the message may be stored.
   * Errors: CONNECTION_CLOSED, NOT_AUTHORIZED, QUOTA_EXCEEDED, RATE_EXCEEDED,
   * PACKET_TOO_LARGE, REQUEST_REFUSED, ENGINE_CLOSED, TOPIC_NAME_INVALID, INVALID_OPTION.
   */
  publish(message: ApplicationMessage): Promise<void>;
  /**
   * Publishes a request with a response topic, and resolves with its first reply. The request is never sent again, and
   * expires with its timeout. An error has `next: 'unknown'` if the request may have run. Errors: REQUEST_TIMEOUT,
   * INVALID_ARGUMENT, and those of publish() except RATE_EXCEEDED.
   */
  request(message: ApplicationMessage, options?: RequestOptions): Promise<Reply>;
  /**
   * Publishes the payload at QoS 1 to the response topic of a job, with its Correlation Data. The access rules of this
   * client apply. Errors: INVALID_ARGUMENT if the job has no response topic, and those of publish().
   */
  reply(request: ReceivedRequest, payload: string | Uint8Array): Promise<void>;
  /**
   * Like close(), but gives the handlers `timeoutMs` instead of their `closeTimeoutMs`, and rejects the pending publishes
   * after that time. Errors: INVALID_ARGUMENT.
   */
  close(options: { readonly timeoutMs?: number | undefined }): Promise<void>;
  /** Closes the workers, rejects the pending requests, waits for the pending publishes, and disconnects. Never rejects. */
  close(): Promise<void>;
}
