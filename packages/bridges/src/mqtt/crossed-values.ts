// Makes retained values that have crossed on the link end equal. If both brokers change a topic before either has the
// other's change, each keeps the other's value. The bridge then sends back the remote broker's value.
//
//   - A value that the bridge has sent is confirmed once every older remote value has arrived. MQTT has no mark for
//     that, so it is assumed after a round trip in which no inbound message was in flight.
//   - A remote value that arrives after the confirmation is newer on both brokers, so nothing has crossed.
//   - Otherwise, if the local broker's value came through this bridge, it may have crossed, and is sent back.
//   - A value that is sent back can be crossed in turn, so it is tracked like any other. The latest one wins.
//   - The topics that are open when a connection ends are stored with the sync time, for a restart or another node.
//
// A wrong suspicion only repeats a value.

import type { PublishPacket, RetainedState } from '@robustmq/mqtt-broker/client/internal';
import { withoutBridgePath } from '@robustmq/mqtt-broker/client/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { Prng } from '@robustmq/stdx/prng';
import { digestOf } from './own-values.js';
import type { RetainedSink } from './retained-sync.js';

/** Further topics are not tracked. */
const TOPICS_MAX = 100_000;
const POLL_MS = 1000;
const BACKPRESSURE_POLL_MS = 20;
/** A remote broker may pause this long within its backlog. */
const QUIET_MS = 250;
/** If inbound messages never pause, the older remote values are assumed to have arrived after this time. */
const BUSY_MS_MAX = { backlog: 600_000, later: 60_000 } as const;

interface Sent {
  /** Set while the PUBACK is awaited. */
  packetId: number | undefined;
  readonly sentMs: number;
  /** The inbound steps at that time; undefined if an inbound message was in flight. */
  readonly idleAt: number | undefined;
  isConfirmed: boolean;
  /** The digest of a value that was sent back, until something shows that it may not be the remote broker's last. */
  returned?: string | undefined;
  readonly isReturn: boolean;
}

/** By local topic. It outlives a connection, because the link may fail before a value is sent back. */
export type SentValues = Map<string, Sent>;

export interface CrossedValuesDeps {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly signal: AbortSignal;
  /** Whether a local topic is routed to a remote topic, and that one back to it. */
  readonly isMirrored: (topicName: string) => boolean;
  /** Returns the local value or removal of a topic, if it came through this bridge. */
  readonly inboundValueOf: (topicName: string) => RetainedState | undefined;
  /** Resolves when the remote broker has read everything written so far, or the connection has closed. */
  readonly roundTrip: () => Promise<void>;
}

export class CrossedValues {
  readonly #sent: SentValues;
  readonly #deps: CrossedValuesDeps;
  /** Counts of the inbound messages at QoS 1. */
  #received = 0;
  #acknowledged = 0;
  #hasBacklog = true;

  constructor(sent: SentValues, deps: CrossedValuesDeps) {
    this.#sent = sent;
    this.#deps = deps;
    for (const topicName of sent.keys()) sent.set(topicName, this.#entry(undefined));
  }

  /** Changes with every inbound message; undefined while one is unacknowledged. */
  get #idleAt(): number | undefined {
    return this.#received === this.#acknowledged ? this.#received : undefined;
  }

  #entry(packetId: number | undefined): Sent {
    return { packetId, sentMs: this.#deps.clock.now(), idleAt: this.#idleAt, isConfirmed: false, isReturn: false };
  }

  #isIdleSince(idleAt: number | undefined): boolean {
    return idleAt !== undefined && idleAt === this.#idleAt;
  }

  /** The topics whose values may still have to be sent back. */
  get unconfirmed(): string[] {
    return [...this.#sent.keys()];
  }

  /** Adds the topics that an earlier process or another node has left open. */
  restore(topicNames: readonly string[]): void {
    for (const topicName of topicNames)
      if (!this.#sent.has(topicName) && this.#deps.isMirrored(topicName))
        this.#sent.set(topicName, this.#entry(undefined));
  }

  onInbound(): void {
    this.#received++;
  }

  onInboundAcknowledged(): void {
    this.#acknowledged++;
  }

  /** Records a retained message that is sent. `packetId` is 0 unless it comes from the queue and gets a PUBACK. */
  onSent(value: Pick<PublishPacket, 'topicName' | 'payload'>, packetId: number): void {
    const { topicName } = value;
    const before = this.#sent.get(topicName);
    if (before === undefined && (this.#sent.size >= TOPICS_MAX || !this.#deps.isMirrored(topicName))) return;
    if (packetId === 0 && before?.returned !== undefined && before.returned === digestOf(value)) return;
    this.#sent.set(topicName, this.#entry(packetId || undefined));
  }

  onPuback({ topicName, packetId }: PublishPacket): void {
    const sent = this.#sent.get(topicName);
    if (sent?.packetId !== packetId) return;
    sent.packetId = undefined;
    sent.isConfirmed = !this.#hasBacklog && this.#isIdleSince(sent.idleAt);
  }

  /** Records a retained message that is published to the local broker. */
  onReceived(value: Pick<PublishPacket, 'topicName' | 'payload'>): void {
    const sent = this.#sent.get(value.topicName);
    if (sent?.isConfirmed) this.#sent.delete(value.topicName);
    else if (sent?.returned !== undefined && sent.returned !== digestOf(value)) sent.returned = undefined;
  }

  /** Runs until the connection closes. Must be called after the remote values have been requested. */
  async follow(sink: RetainedSink): Promise<void> {
    const { clock, signal } = this.#deps;
    const untilMs = clock.now() + BUSY_MS_MAX.backlog;
    while (!signal.aborted && !(await this.#isQuiet()) && clock.now() < untilMs) await pause(clock, POLL_MS, signal);
    for (this.#hasBacklog = false; !signal.aborted; await pause(clock, POLL_MS, signal)) {
      if (this.#sent.size === 0) continue;
      await this.#confirm(sink);
      await this.#returnCrossed(sink);
    }
  }

  async #isQuiet(): Promise<boolean> {
    const { clock, signal, roundTrip } = this.#deps;
    const idleAt = this.#idleAt;
    await roundTrip();
    await pause(clock, QUIET_MS, signal);
    return this.#isIdleSince(idleAt);
  }

  async #confirm(sink: RetainedSink): Promise<void> {
    const { clock, signal } = this.#deps;
    const waiting = [...this.#sent.values()].filter((one) => !one.isConfirmed && one.packetId === undefined);
    if (waiting.length === 0) return;
    await this.#until(sink.mark());
    const isQuiet = await this.#isQuiet();
    if (signal.aborted) return;
    for (const sent of waiting) sent.isConfirmed = isQuiet || clock.now() - sent.sentMs >= BUSY_MS_MAX.later;
  }

  async #returnCrossed(sink: RetainedSink): Promise<void> {
    const { prng, signal, inboundValueOf } = this.#deps;
    const confirmed = [...this.#sent].filter(([, { isConfirmed }]) => isConfirmed);
    const received = this.#received;
    await this.#until(() => this.#acknowledged >= received); // the local broker has stored what may have crossed
    for (const [topicName, sent] of confirmed) {
      if (!sink.hasCapacity) await this.#until(() => sink.hasCapacity);
      if (signal.aborted) return;
      if (this.#sent.get(topicName) !== sent) continue;
      const value = sent.returned === undefined ? inboundValueOf(topicName) : undefined;
      if (value === undefined) this.#sent.delete(topicName);
      // Two sites that return values to the same broker in step would swap them forever.
      else if (!sent.isReturn || prng.chance(0.5)) {
        this.#sent.set(topicName, { ...this.#entry(undefined), returned: digestOf(value), isReturn: true });
        sink.sendRetained(withoutPath(value), 1); // sessions that have queued the crossing value must queue this one
      }
    }
  }

  async #until(condition: () => boolean): Promise<void> {
    const { clock, signal } = this.#deps;
    while (!signal.aborted && !condition()) await pause(clock, BACKPRESSURE_POLL_MS, signal);
  }
}

/** Every broker on the value's path may have got the crossing one since, so it must reach them again. */
function withoutPath(value: RetainedState): RetainedState {
  const { userProperties } = value.properties ?? {};
  if (userProperties === undefined) return value;
  return { ...value, properties: { ...value.properties, userProperties: withoutBridgePath(userProperties) } };
}
