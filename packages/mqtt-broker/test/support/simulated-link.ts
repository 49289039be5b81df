// A network link with bandwidth, delay and outages on the test clock, and a device at its far end.

import type { ManualClock, Timer } from '@robustmq/stdx/clock';
import { PacketType } from '../../src/protocol/packets.js';
import { type MemoryLink, memoryLink } from '../../src/testing/memory-transport.js';
import { simulateListenerProcess } from '../../src/testing/simulated-listener-process.js';
import type { TestBroker } from '../../src/testing/test-broker.js';
import { type ConnectFields, type Received, TestClient } from '../../src/testing/test-client.js';

export interface LinkShape {
  readonly bitsPerSecond: number;
  /** In each direction. Default 0. */
  readonly delayMs?: number;
  /** Bytes that the kernel and proxies accept from the broker at once. Default 4 MiB. */
  readonly bufferBytes?: number;
  /** Whether the client can read only whole records of 16 KiB at most, as with TLS. Default: TCP segments. */
  readonly hasRecords?: boolean;
  /** Whether a listener process holds the socket. */
  readonly hasListenerProcess?: boolean;
}

/** One direction: bytes are transmitted in order, and arrive after the delay. */
class Wire {
  readonly #clock: ManualClock;
  readonly #shape: LinkShape;
  readonly #deliver: (bytes: Buffer) => void;
  readonly #queue: { readonly bytes: Buffer; arrivesAtMs: number }[] = [];
  #idleAtMs = 0;
  #timer: Timer | undefined;
  queuedBytes = 0;

  constructor(clock: ManualClock, shape: LinkShape, deliver: (bytes: Buffer) => void) {
    this.#clock = clock;
    this.#shape = shape;
    this.#deliver = deliver;
  }

  send(bytes: Buffer): void {
    const { bitsPerSecond, delayMs = 0, hasRecords } = this.#shape;
    const bytesPerMs = bitsPerSecond / 8000;
    const unit = Math.max(hasRecords ? 16_384 : 1460, Math.floor(5 * bytesPerMs)); // fewer events on fast links
    for (let at = 0; at < bytes.length; at += unit) {
      const part = Buffer.from(bytes.subarray(at, at + unit));
      this.#idleAtMs = Math.max(this.#idleAtMs, this.#clock.now()) + part.length / bytesPerMs;
      this.#queue.push({ bytes: part, arrivesAtMs: Math.ceil(this.#idleAtMs + delayMs) });
    }
    this.queuedBytes += bytes.length;
    this.#schedule();
  }

  /** Nothing is transmitted for this long, and nothing is lost. */
  interrupt(ms: number): void {
    this.#idleAtMs = Math.max(this.#idleAtMs, this.#clock.now()) + ms;
    for (const part of this.#queue) part.arrivesAtMs += ms;
  }

  cut(): void {
    this.#queue.length = 0;
  }

  #schedule(): void {
    const [first] = this.#queue;
    if (first === undefined || this.#timer !== undefined) return;
    this.#timer = this.#clock.setTimer(first.arrivesAtMs - this.#clock.now(), () => {
      this.#timer = undefined;
      for (let next = this.#queue[0]; next && next.arrivesAtMs <= this.#clock.now(); next = this.#queue[0]) {
        this.#queue.shift();
        this.queuedBytes -= next.bytes.length;
        this.#deliver(next.bytes);
      }
      this.#schedule();
    });
  }
}

export interface DeviceOptions extends ConnectFields {
  readonly keepAlive: number;
  /** Acknowledges after this many messages, or every `flushMs`. Default: every message immediately. */
  readonly batch?: { readonly messages: number; readonly flushMs?: number };
}

/** A client that reads all the time, pings twice per keep alive, and disconnects if a ping is not answered in one. */
export class Device {
  readonly client: TestClient;
  readonly messages: Received<'publish'>[] = [];
  /** Packets other than PUBLISH, by type. */
  readonly responses: string[] = [];
  longestPingMs = 0;
  hasGivenUp = false;
  readonly #clock: ManualClock;
  readonly #options: DeviceOptions;
  readonly #wires: readonly Wire[];
  #pingedAtMs: number | undefined;
  #unacknowledged: Received<'publish'>[] = [];

  constructor(broker: TestBroker, shape: LinkShape, options: DeviceOptions) {
    const { clock } = broker;
    this.#clock = clock;
    this.#options = options;
    const later = (deliver: () => void) => clock.setImmediate(deliver);
    const near = memoryLink({ later });
    broker.broker.accept(
      shape.hasListenerProcess ? simulateListenerProcess(near.transport, { later }) : near.transport,
    );
    const { bufferBytes = 4 * 1024 * 1024 } = shape;
    let listener = (_bytes: Buffer) => {};
    const up = new Wire(clock, shape, (bytes) => near.send(bytes));
    const down = new Wire(clock, shape, (bytes) => {
      if (down.queuedBytes <= bufferBytes && down.queuedBytes + bytes.length > bufferBytes) near.thaw();
      listener(bytes);
      this.#read();
    });
    near.onBytes((bytes) => {
      down.send(bytes);
      if (down.queuedBytes > bufferBytes) near.freeze();
    });
    this.#wires = [up, down];
    const far: Pick<MemoryLink, 'send' | 'onBytes' | 'cut' | 'closed'> = {
      send: (bytes) => up.send(bytes),
      onBytes: (onBytes) => {
        listener = onBytes;
      },
      cut: () => {
        for (const wire of this.#wires) wire.cut();
        near.cut();
      },
      closed: near.closed,
    };
    this.client = new TestClient(far as MemoryLink, 5); // only what a TestClient calls
    this.client.sendConnect({ clientId: 'device', ...options });
    this.#every(options.keepAlive * 500, () => this.#ping());
    if (options.batch?.flushMs !== undefined) this.#every(options.batch.flushMs, () => this.#acknowledge());
  }

  outage(ms: number): void {
    for (const wire of this.#wires) wire.interrupt(ms);
  }

  #every(ms: number, act: () => void): void {
    this.#clock.setTimer(ms, () => {
      if (!this.client.isOpen) return;
      act();
      this.#every(ms, act);
    });
  }

  #ping(): void {
    if (this.#pingedAtMs === undefined) {
      this.#pingedAtMs = this.#clock.now();
      this.client.ping();
    } else if (this.#clock.now() - this.#pingedAtMs >= this.#options.keepAlive * 1000) {
      this.hasGivenUp = true;
      this.client.link.cut();
    }
  }

  #read(): void {
    for (const packet of this.client.take()) {
      if (packet.type === 'publish') this.#take(packet);
      else this.responses.push(packet.type);
      if (packet.type === 'pubrel') this.client.ack(PacketType.pubcomp, packet.packetId);
      if (packet.type !== 'pingresp' || this.#pingedAtMs === undefined) continue;
      this.longestPingMs = Math.max(this.longestPingMs, this.#clock.now() - this.#pingedAtMs);
      this.#pingedAtMs = undefined;
    }
  }

  #take(message: Received<'publish'>): void {
    this.messages.push(message);
    if (message.qos > 0) this.#unacknowledged.push(message);
    if (this.#unacknowledged.length >= (this.#options.batch?.messages ?? 1)) this.#acknowledge();
  }

  #acknowledge(): void {
    for (const { qos, packetId } of this.#unacknowledged.splice(0))
      this.client.ack(qos === 1 ? PacketType.puback : PacketType.pubrec, packetId);
  }
}

/** Advances the clock from event to event until `isDone`, for `msMax` at most. Returns the time that has passed. */
export async function runUntil(broker: TestBroker, isDone: () => boolean, msMax: number): Promise<number> {
  const { clock } = broker;
  const startMs = clock.now();
  for (await broker.idle(); !isDone() && clock.now() < startMs + msMax; await broker.idle())
    clock.advance(Math.min(clock.nextDueMs ?? Number.POSITIVE_INFINITY, startMs + msMax) - clock.now());
  return clock.now() - startMs;
}
