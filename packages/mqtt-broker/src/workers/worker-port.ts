// A worker's side of a session. The engine treats it as an MQTT 5 client with a clean session and one shared
// subscription. The port takes each message as the engine sends it, and ignores the encoded packets.

import type { ConnectionDeps } from '../connection/connection-deps.js';
import { ConnectionWriteBuffer } from '../delivery/connection-write-buffer.js';
import type { DeliveredMessage } from '../delivery/in-process-message-types.js';
import type { ClientObserver, CloseCause, SessionPort } from '../delivery/session-connection-interface.js';
import { type LinkToSession, NO_PACKET } from '../engine-api/engine-contract.js';
import { MqttError } from '../protocol/errors.js';
import { isFailure, ReasonCode } from '../protocol/reason-codes.js';
import type { ClientTransport } from '../transport/transport.js';
import type { WorkMessage } from './worker-types.js';

export interface Job {
  readonly message: WorkMessage;
  readonly attempt: number;
  /** 0 at QoS 0. */
  readonly packetId: number;
}

export interface PortOwner {
  readonly concurrency: number;
  isCongested(): boolean;
  /** Called in the middle of a dispatch, so it must not run application code. */
  onJob(job: Job, port: WorkerPort): void;
}

export type WorkerPortDeps = Pick<ConnectionDeps, 'engine' | 'flushScheduler' | 'limits' | 'logger'>;

const ignore = (): void => {};

const NULL_TRANSPORT: ClientTransport = {
  kind: 'memory',
  peer: { address: 'worker', port: 0, scope: 'loopback' },
  pendingBytes: 0,
  unsentBytes: 0,
  discardsWrites: true,
  open: ignore,
  write: ignore,
  writeAll: ignore,
  pause: ignore,
  resume: ignore,
  end: ignore,
  destroy: ignore,
};

const NO_BACKPRESSURE = {
  onWritable: ignore,
  onCongested: ignore,
  onResponseBackpressure: ignore,
  onResponsesSent: ignore,
  onOverflow: ignore,
};
const NO_LOGIN = { username: undefined, password: undefined, will: undefined, properties: undefined, bridge: false };

export class WorkerPort implements SessionPort {
  readonly clientId: string;
  readonly username = undefined;
  readonly peer = NULL_TRANSPORT.peer;
  readonly version = 5;
  readonly receiveMaximum: number;
  readonly receiveMaximumOfServer = 1;
  readonly maximumPacketSize = Number.MAX_SAFE_INTEGER;
  readonly aliases = undefined;
  readonly writeBuffer: ConnectionWriteBuffer;
  readonly pauseReading = ignore;
  readonly resumeReading = ignore;
  readonly tolerates = (): boolean => false;
  closeCause: CloseCause | undefined;
  isLeaving = false;
  readonly #owner: PortOwner;
  readonly #deps: WorkerPortDeps;
  readonly #closed = new AbortController();
  #link: LinkToSession | undefined;
  /** The attempt of the message that is being sent. */
  #attempt = 1;
  #endJoin = ignore;

  readonly observer: ClientObserver = {
    onSent: (message, packetId) => this.#take(message, packetId),
    onSubscribed: (_requests, codes) => {
      const refusal = codes.find(isFailure);
      if (refusal === undefined) this.#endJoin();
      else this.disconnect(refusal, 'broker', `its subscription was refused with 0x${refusal.toString(16)}`);
    },
    onPing: ignore,
    onAcknowledged: ignore,
    onUnsubscribed: ignore,
  };

  maySend: SessionPort['maySend'] = (message, { attempt = 1 }) => {
    this.#attempt = attempt;
    if (message.qos === 0) this.#take(message, 0);
    return true;
  };

  constructor(clientId: string, owner: PortOwner, deps: WorkerPortDeps) {
    this.clientId = clientId;
    this.receiveMaximum = owner.concurrency;
    this.#owner = owner;
    this.#deps = deps;
    this.writeBuffer = new ConnectionWriteBuffer(NULL_TRANSPORT, {
      flushScheduler: deps.flushScheduler,
      limits: deps.limits.writeBuffer,
      owner: { clientId, ...NO_BACKPRESSURE },
    });
    this.writeBuffer.close(); // a closed buffer discards what is written
  }

  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  get congested(): boolean {
    return this.isLeaving || this.#owner.isCongested();
  }

  /** Errors: CONNECTION_CLOSED, and those of SessionEngine.attach(). */
  async join(topicFilter: string): Promise<void> {
    const { engine } = this.#deps;
    const { link } = await engine.attach({
      port: this,
      connect: { ...NO_LOGIN, protocolVersion: 5, clientId: this.clientId, cleanStart: true, keepAlive: 0 },
      sessionExpirySeconds: 0,
      ticket: engine.drawTicket(),
      isWaiting: () => !this.closed.aborted,
    });
    this.#link = link;
    if (this.closed.aborted) await this.#detach();
    this.closed.throwIfAborted();
    link.start();
    await new Promise<void>((resolve) => {
      this.#endJoin = resolve;
      const request = { topicFilter, qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 2 } as const;
      link.onSubscribe({ packetId: NO_PACKET, subscriptions: [request], properties: undefined });
    });
    this.closed.throwIfAborted();
  }

  /** Acknowledges the job, or rejects it with the error. */
  settle({ packetId }: Job, error: string | undefined): void {
    if (packetId === 0) this.#link?.onWritable();
    else this.#link?.onPuback(packetId, error === undefined ? ReasonCode.success : ReasonCode.unspecifiedError, error);
  }

  /** Lets the queue send further messages to its other members. */
  leave(): void {
    if (this.isLeaving) return;
    this.isLeaving = true;
    this.#link?.onLeaving();
  }

  disconnect(_reason: ReasonCode, cause: CloseCause, text = 'the broker has disconnected it'): void {
    if (this.closed.aborted) return;
    this.closeCause = cause;
    this.isLeaving = true;
    queueMicrotask(() => void this.#detach()); // the engine may be in the middle of a change
    this.#closed.abort(new MqttError('CONNECTION_CLOSED', `the worker has left its queue: ${text}`));
    this.#endJoin();
  }

  async #detach(): Promise<void> {
    await this.#link
      ?.detach(
        this.closeCause === 'orderly'
          ? { kind: 'disconnect', keepsWill: 'no', sessionExpirySeconds: undefined }
          : { kind: 'lost', cause: this.closed.reason.message },
      )
      .catch((err: unknown) => this.#deps.logger.warn({ err }, "a worker's session could not be ended"));
  }

  /** Copies the message, because it may be a view of a socket's buffer, and a retry must not see a handler's changes. */
  #take({ topicName, payload, properties, publisherId = '' }: DeliveredMessage, packetId: number): void {
    const message: WorkMessage = {
      topicName,
      payload: Buffer.from(payload),
      qos: packetId === 0 ? 0 : 1,
      properties: properties?.correlationData
        ? { ...properties, correlationData: Buffer.from(properties.correlationData) }
        : properties,
      publisherId,
    };
    this.#owner.onJob({ message, attempt: this.#attempt, packetId }, this);
  }
}
