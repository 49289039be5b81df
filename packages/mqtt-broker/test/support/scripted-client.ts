// The client side of a SessionPort. It exchanges decoded packets over the real write buffer and codec.

import type { Clock } from '@robustmq/stdx/clock';
import { WrittenBytes } from '@robustmq/stdx/internal/payloads';
import type {
  DetachReason,
  LinkToSession,
  PublishDecisions,
  SessionEngine,
} from '../../src/engine/contract/engine-contract.js';
import { ConnectionWriteBuffer } from '../../src/network/buffers/connection-write-buffer.js';
import { FlushScheduler } from '../../src/network/buffers/flush-scheduler.js';
import { ClientFrameDecoder } from '../../src/protocol/client-frame-decoder.js';
import type {
  ConnectPacket,
  Properties,
  PublishPacket,
  QoS,
  SubscriptionRequest,
  Will,
} from '../../src/protocol/packets.js';
import type { ReasonCode } from '../../src/protocol/reason-codes.js';
import type { CloseCause, SessionPort } from '../../src/sessions/delivery/session-connection-interface.js';

export interface Received {
  readonly topic: string;
  readonly payload: string;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly dup: boolean;
  readonly packetId: number;
  readonly properties: Properties | undefined;
}

export interface ClientOptions {
  /** Default: 0, so that no live message is held behind retained ones. */
  readonly burstBytes?: number;
  readonly maySend?: SessionPort['maySend'];
  readonly clientId: string;
  readonly username?: string | undefined;
  readonly version?: 3 | 4 | 5;
  readonly cleanStart?: boolean;
  readonly expirySeconds?: number;
  readonly receiveMaximum?: number;
  readonly maximumPacketSize?: number;
  readonly receiveMaximumOfServer?: number;
  readonly keepAliveSeconds?: number;
  /** Marks our own client, which gets a reason code for every failure of storage. */
  readonly resendsUnstored?: true;
  readonly will?: Will;
  /** `auto` acknowledges every PUBLISH as the protocol requires; `manual` leaves that to the test. */
  readonly acks?: 'auto' | 'manual';
  /** Called for every received packet: `publish a payload`, `puback 1 0x00`. */
  readonly onPacket?: (packet: ReceivedPacket) => void;
}

export interface ReceivedPacket {
  readonly name: 'publish' | 'puback' | 'pubrec' | 'pubrel' | 'pubcomp';
  readonly packetId: number;
  readonly reason: number;
  readonly message?: Received;
}

export class ScriptedClient {
  readonly received: Received[] = [];
  /** Everything but PUBLISH, as text: `puback 1 0x00`. */
  readonly log: string[] = [];
  readonly options: ClientOptions;
  sessionPresent = false;
  closedWith: ReasonCode | undefined;
  paused = 0;
  congested = false;
  /** Whether the broker has unread data from this client. */
  isBehind = false;
  state: 'new' | 'open' | 'closed' = 'new';
  /** Messages for a connection that the broker had closed; a real connection would not send them. */
  lateMessages = 0;
  #link: LinkToSession | undefined;
  #nextId = 1;
  readonly #writeBuffer: ConnectionWriteBuffer;
  readonly #port: SessionPort;
  /** Packet ids of QoS 2 messages that await PUBREL. A client must remember them across connections. */
  readonly heldIds: Set<number>;

  constructor(clock: Clock, options: ClientOptions, heldIds = new Set<number>()) {
    this.options = options;
    this.heldIds = heldIds;
    const version = options.version ?? 5;
    const decoder = new ClientFrameDecoder(this.#handler(), version);
    const late = new ClientFrameDecoder(this.#lateHandler(), version);
    const client = this;
    const written = new WrittenBytes();
    const write = (bytes: Buffer): void => {
      written.add(bytes);
      (this.state === 'closed' ? late : decoder).push(bytes);
    };
    this.#writeBuffer = new ConnectionWriteBuffer(
      {
        kind: 'memory',
        peer: { address: 'test', port: 0, scope: 'loopback' },
        pendingBytes: 0,
        unsentBytes: 0,
        open: () => {},
        write,
        writeAll: (chunks) => {
          for (const chunk of chunks) write(chunk);
        },
        pause: () => {},
        resume: () => {},
        end: () => {},
        destroy: () => {},
      },
      {
        flushScheduler: new FlushScheduler(clock),
        limits: { highWaterBytes: 1 << 30, bytesMax: 1 << 30, burstBytes: options.burstBytes ?? 0, burstMs: 0 },
        owner: {
          clientId: 'scripted',
          onWritable: () => {},
          onCongested: () => {},
          onOverflow: () => {},
          onResponseBackpressure: () => {},
          onResponsesSent: () => {},
        },
      },
    );
    this.#port = {
      maySend: options.maySend,
      tolerates: () => false,
      clientId: options.clientId,
      version,
      receiveMaximum: options.receiveMaximum ?? 65_535,
      maximumPacketSize: options.maximumPacketSize ?? Number.POSITIVE_INFINITY,
      receiveMaximumOfServer: options.receiveMaximumOfServer ?? 65_535,
      keepAliveSeconds: options.keepAliveSeconds ?? 0,
      ...(options.resendsUnstored && { resendsUnstored: true }),
      aliases: undefined,
      username: options.username,
      peer: { address: 'test', port: 0, scope: 'loopback' },
      writeBuffer: this.#writeBuffer,
      get congested() {
        return client.congested;
      },
      get isLeaving() {
        return client.state === 'closed';
      },
      get isBehind() {
        return client.isBehind;
      },
      pauseReading: () => {
        this.paused++;
      },
      resumeReading: () => {
        this.paused--;
      },
      get closeCause() {
        return client.closeCause;
      },
      disconnect: (reason, by) => {
        this.closeCause ??= by;
        this.#writeBuffer.flush();
        this.closedWith = reason;
        this.state = 'closed';
        // Detaches synchronously, as a real connection does.
        void this.#link?.detach({ kind: 'lost', cause: 'the server disconnects' });
      },
    };
  }

  isDetached = false;
  closeCause: CloseCause | undefined;

  get link(): LinkToSession {
    if (this.#link === undefined) throw new Error('not attached');
    return this.#link;
  }

  get port(): SessionPort {
    return this.#port;
  }

  get payloads(): string[] {
    return this.received.map(({ payload }) => payload);
  }

  /** `ticket` records when the CONNECT arrived. */
  async connect(engine: SessionEngine, ticket = engine.drawTicket()): Promise<this> {
    const { clientId, version = 5, cleanStart = true, expirySeconds = 0, will } = this.options;
    const connect: ConnectPacket = {
      protocolVersion: version,
      clientId,
      cleanStart,
      keepAlive: 0,
      will,
      username: undefined,
      password: undefined,
      properties: undefined,
      bridge: false,
    };
    const { link, sessionPresent } = await engine.attach({
      port: this.#port,
      connect,
      sessionExpirySeconds: expirySeconds,
      ticket,
      isWaiting: () => !this.isDetached,
    });
    this.#link = link;
    this.sessionPresent = sessionPresent;
    this.state = 'open';
    link.start();
    return this;
  }

  subscribe(topicFilter: string, request: Partial<SubscriptionRequest> & { readonly identifier?: number } = {}): void {
    const { identifier, ...options } = request;
    const subscription = {
      topicFilter,
      qos: 1 as QoS,
      noLocal: false,
      retainAsPublished: false,
      retainHandling: 0 as const,
      ...options,
    };
    this.link.onSubscribe({
      packetId: this.#nextId++,
      subscriptions: [subscription],
      properties: identifier === undefined ? undefined : { subscriptionIdentifiers: [identifier] },
    });
  }

  unsubscribe(topicFilter: string): void {
    this.link.onUnsubscribe({ packetId: this.#nextId++, topicFilters: [topicFilter], properties: undefined });
  }

  /** Returns the packet id. */
  publish(
    topicName: string,
    payload: string,
    { terms, ...options }: Partial<PublishPacket> & { terms?: PublishDecisions } = {},
  ): number {
    const qos = options.qos ?? 1;
    const packetId = options.packetId ?? (qos === 0 ? 0 : this.#nextId++);
    const packet = { topicName, payload: Buffer.from(payload), qos, retain: false, dup: false, properties: undefined };
    this.link.onPublish({ ...packet, ...options, packetId }, terms);
    return packetId;
  }

  /** Simulates a broker crash, after which neither side receives anything. */
  breakOff(): void {
    this.state = 'closed';
    this.isDetached = true;
    this.#writeBuffer.close();
  }

  /** DISCONNECT, discarding the will. */
  async disconnect(): Promise<void> {
    this.closeCause ??= 'orderly';
    await this.#leave({ kind: 'disconnect', keepsWill: false, sessionExpirySeconds: undefined });
  }

  /** The socket breaks. */
  async drop(): Promise<void> {
    await this.#leave({ kind: 'lost', cause: 'test' });
  }

  async #leave(reason: DetachReason): Promise<void> {
    this.#writeBuffer.flush();
    this.state = 'closed';
    this.#writeBuffer.close();
    this.isDetached = true;
    await this.link.detach(reason);
  }

  #handler() {
    const hex = (reason: number) => `0x${reason.toString(16).padStart(2, '0')}`;
    const note = (name: ReceivedPacket['name']) => (packetId: number, reason: ReasonCode) => {
      this.log.push(`${name} ${packetId} ${hex(reason)}`);
      this.options.onPacket?.({ name, packetId, reason });
    };
    return {
      onConnack: () => {},
      onPublish: (packet: PublishPacket) => this.#onPublish(packet),
      onPuback: note('puback'),
      onPubrec: (packetId: number, reason: ReasonCode) => {
        note('pubrec')(packetId, reason);
        if (this.options.acks !== 'manual' && reason < 0x80) this.link.onPubrel(packetId, 0);
      },
      onPubrel: (packetId: number, reason: ReasonCode) => {
        note('pubrel')(packetId, reason);
        this.heldIds.delete(packetId);
        if (this.options.acks !== 'manual') this.link.onPubcomp(packetId, 0);
      },
      onPubcomp: note('pubcomp'),
      onSuback: ({ packetId, reasonCodes }: { packetId: number; reasonCodes: readonly ReasonCode[] }) => {
        this.log.push(`suback ${packetId} ${reasonCodes.map(hex).join(' ')}`);
      },
      onUnsuback: ({ packetId, reasonCodes }: { packetId: number; reasonCodes: readonly ReasonCode[] }) => {
        this.log.push(`unsuback ${packetId} ${reasonCodes.map(hex).join(' ')}`);
      },
      onPingresp: () => {},
      onDisconnect: () => {},
      onAuth: () => {},
    };
  }

  #lateHandler() {
    const nothing = () => {};
    return {
      onConnack: nothing,
      onPublish: () => {
        this.lateMessages++;
      },
      onPuback: nothing,
      onPubrec: nothing,
      onPubrel: nothing,
      onPubcomp: nothing,
      onSuback: nothing,
      onUnsuback: nothing,
      onPingresp: nothing,
      onDisconnect: nothing,
      onAuth: nothing,
    };
  }

  #onPublish(packet: PublishPacket): void {
    const { topicName, qos, retain, dup, packetId, properties } = packet;
    const known = qos === 2 && this.heldIds.has(packetId);
    if (qos === 2) this.heldIds.add(packetId);
    const message = { topic: topicName, payload: packet.payload.toString(), qos, retain, dup, packetId, properties };
    if (!known) this.received.push(message);
    this.options.onPacket?.({ name: 'publish', packetId, reason: 0, ...(known ? {} : { message }) });
    if (this.options.acks === 'manual') return;
    if (qos === 1) this.link.onPuback(packetId, 0);
    if (qos === 2) this.link.onPubrec(packetId, 0);
  }
}
