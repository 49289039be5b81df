// Delivers messages from the local broker to a sink.
//
//   - A message is acknowledged to the local broker after the target has stored it. A rejected message is acknowledged
//     after it is stored as a dead letter. Deferred messages are retried within the session; see send-queue.ts.
//   - An exception does not count as a rejection. It ends the session, and the next session resends the messages.
//   - After many consecutive rejections, further rejected messages stay queued; see rejection-hold.ts.

import type { Properties, PublishPacket } from '@robustmq/mqtt-broker/client';
import { at } from '@robustmq/stdx/at';
import { ageOf, type Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { TransferAllowance } from '@robustmq/stdx/internal/transfer-time';
import type { BridgeStats, Stall } from '../contract/bridge-stats.js';
import { type DeadLetter, refusedAtMsOf } from '../contract/dead-letter-format.js';
import type { Reason } from '../contract/reason.js';
import type { Deferral, Sink, SinkMessage } from '../contract/sink-interface.js';
import type { Routed, TopicRoutes } from '../contract/topic-routes.js';
import { BridgeError } from '../errors.js';
import type { LocalSessionDeps } from '../queue/local-session.js';
import type { Queue } from '../queue/queue-preparation.js';
import { enlargeWindow, type RejectionHistory, RejectionHold } from '../queue/rejection-hold.js';
import type { WasRouted } from '../queue/replaced-routes.js';
import { DeadLetterPublisher } from './dead-letter-publisher.js';
import { LocalBrokerReader, type SourceMessage } from './local-broker-reader.js';
import { messageIdOf } from './message-id.js';
import { type Queued, SendQueue } from './send-queue.js';

export interface SinkSessionOptions {
  readonly name: string;
  readonly queue: Queue;
  readonly wasRouted?: WasRouted | undefined;
  readonly out: TopicRoutes;
  readonly clusterId: string;
  readonly maxAgeMs: number | undefined;
}

export interface SinkSessionDeps extends Omit<LocalSessionDeps, 'events'> {
  readonly stats: BridgeStats;
  readonly history: RejectionHistory;
  readonly allowance: TransferAllowance;
  /** Called for each rejected message. */
  readonly onRejected: (topicName: string, why: string) => void;
  /** Receives the reasons that may quote a message or a secret; see Reason. */
  readonly onAnswer: (topicName: string, unredacted: string) => void;
  readonly onDiscarded: (why: 'tooOld' | 'noDeadLetter' | 'excluded', messages: number) => void;
  /** Called when a message is held, or has been deferred several times. */
  readonly onStalled: (why: string) => void;
  readonly sink: Sink;
}

/** The limit on queued messages, excluding in-flight batches. It is the only bound on QoS 0 messages. */
const QUEUED_MAX = { messages: 20_000, bytes: 16 * 1024 * 1024 } as const;
const HELD_BYTES_MAX = 256 * 1024 * 1024;
/** The minimum in-flight window for the local broker, unless the sink specifies its own. */
const WINDOW_MIN = 1024;
const PROBE_MS = 10_000;
/** The grace period for in-flight batches when the session closes. */
const LAST_BATCH_MS = 5_000;

/** A queued message and the packet that delivered it. */
interface QueuedMessage extends Queued {
  readonly packet: PublishPacket;
  readonly source: SourceMessage;
  readonly message: SinkMessage;
}

export class SinkSession {
  /** Resolves with the reason when the session has ended. */
  readonly ended: Promise<BridgeError>;
  readonly #options: SinkSessionOptions;
  readonly #deps: SinkSessionDeps;
  readonly #stop = new AbortController();
  #source: LocalBrokerReader | undefined;
  #deadLetters: DeadLetterPublisher | undefined;
  /** Messages that arrive before the subscriptions are set up. */
  #early: PublishPacket[] = [];
  readonly #queue: SendQueue<QueuedMessage>;
  readonly #hold: RejectionHold<QueuedMessage>;
  readonly #inFlight = new Set<Promise<void>>();
  #sequence = 0;
  /** Whether the target has paused the queue, whose messages may expire meanwhile. */
  #isThrottled = false;
  #probeAtMs: number;
  #alarm: { readonly atMs: number; readonly timer: Timer } | undefined;
  #closedBecause: BridgeError | undefined;
  /** Wakes the send loop when there may be work, or when the session must end. */
  #wake: () => void = () => {};
  #onEnd: (why: BridgeError) => void = () => {};

  private constructor(options: SinkSessionOptions, deps: SinkSessionDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#queue = new SendQueue(deps.sink.batchMax);
    const window = deps.sink.window ?? Math.max(2 * deps.sink.batchMax, WINDOW_MIN);
    this.#hold = new RejectionHold(window, deps.history, deps.clock);
    this.#probeAtMs = deps.sink.probe ? deps.clock.now() + PROBE_MS : Number.POSITIVE_INFINITY;
    this.ended = new Promise((resolve) => {
      this.#onEnd = resolve;
    });
  }

  /** Resolves when messages are being delivered. Errors: UNREACHED, REFUSED. */
  static async open(options: SinkSessionOptions, deps: SinkSessionDeps, signal: AbortSignal): Promise<SinkSession> {
    const session = new SinkSession(options, deps);
    // Shutdown must not wait for an unresponsive target. Closing the sink fails its pending requests.
    const interrupt = () => void deps.sink.close().catch(() => {});
    signal.addEventListener('abort', interrupt, { once: true });
    try {
      if (signal.aborted) throw new BridgeError('UNREACHED', 'the bridge is stopping');
      await session.#open();
    } catch (error) {
      await deps.sink.close();
      throw error;
    } finally {
      signal.removeEventListener('abort', interrupt);
    }
    if (signal.aborted) session.close('the bridge is stopping');
    void session.#run();
    return session;
  }

  get hasPending(): boolean {
    return this.#inFlight.size + this.#queue.length > 0;
  }

  get stalled(): Stall | undefined {
    const stall = this.#queue.stall(this.#deps.clock.now());
    if (stall === undefined) return this.#hold.state;
    const { item, deferral, untilMs } = stall;
    return { kind: 'waiting', untilMs, why: `${deferral.why}; ${describe(item.message)} is retried` };
  }

  retryNow(): void {
    this.#queue.retryNow();
    this.#hold.retryNow();
    this.#wake();
  }

  /** Closes the session. In-flight batches get a few seconds to complete and be acknowledged. */
  close(why: string): void {
    this.#end(new BridgeError('UNREACHED', why));
  }

  #end(why: BridgeError): void {
    this.#closedBecause ??= why;
    this.#wake();
  }

  async #open(): Promise<void> {
    const { name, queue } = this.#options;
    const { window } = this.#hold;
    const source = await LocalBrokerReader.open(
      { queue, window },
      {
        ...this.#deps,
        events: {
          onPublish: (packet) => this.#enqueue(packet),
          onPuback: (packetId, reasonCode) => this.#deadLetters?.onAck(packetId, reasonCode),
          onClosed: (why) => this.#onLocalClosed(why),
        },
      },
    );
    this.#source = source;
    this.#deadLetters = new DeadLetterPublisher(name, source.connection);
    for (const packet of this.#early) this.#enqueue(packet);
    this.#early = [];
  }

  #onLocalClosed(why: BridgeError): void {
    this.#end(why);
    this.#deadLetters?.end(why);
    this.#stop.abort();
  }

  #enqueue(packet: PublishPacket): void {
    if (this.#source === undefined) {
      this.#early.push(packet);
      return;
    }
    const { out, clusterId } = this.#options;
    const { stats, sink, allowance } = this.#deps;
    const source = this.#source.read(packet);
    const routed = out.find(packet.topicName);
    const isTooOld = source && this.#isTooOld(source);
    if (isTooOld) stats.tooOld++;
    if (isTooOld && packet.qos > 0) this.#deps.onDiscarded('tooOld', 1);
    const why = routed === undefined && !isTooOld ? out.rejectionReason(packet) : undefined;
    if (source !== undefined && why !== undefined) {
      this.#rejectUnrouted(packet, source, why).catch((error: unknown) => this.close(errorMessage(error)));
      return;
    }
    const isExcluded = source !== undefined && routed === undefined && !isTooOld && packet.qos > 0;
    if (isExcluded && this.#options.wasRouted?.(packet.topicName, source.publishedAtMs))
      this.#deps.onDiscarded('excluded', 1);
    if (source === undefined || routed === undefined || isTooOld) {
      this.#acknowledge(packet);
      return;
    }
    if (packet.dup) stats.repeated++;
    if (packet.qos === 0) allowance.carriesQos0 = true;
    const message = new RoutedMessage(source, routed, clusterId);
    const lane = sink.concurrency === undefined ? '' : packet.topicName;
    const item = { packet, source, message, lane, sequence: this.#sequence++, bytes: packet.payload.length };
    if (!this.#hold.intercept(item)) this.#queue.add(item);
    if (this.#isFull && !this.#deadLetters?.hasPending) this.#source.connection.pause();
    this.#wake();
  }

  async #rejectUnrouted(packet: PublishPacket, { message, publishedAtMs }: SourceMessage, why: string): Promise<void> {
    await this.#deadLetters?.store([{ packet: message, why, publishedAtMs }]);
    this.#deps.stats.refused++;
    this.#deps.onRejected(message.topicName, why);
    this.#acknowledge(packet);
  }

  #isTooOld({ publishedAtMs }: SourceMessage): boolean {
    const { maxAgeMs } = this.#options;
    return maxAgeMs !== undefined && ageOf(this.#deps.clock, publishedAtMs) > maxAgeMs;
  }

  get #isFull(): boolean {
    return (
      this.#queue.length > QUEUED_MAX.messages ||
      this.#queue.bytes > QUEUED_MAX.bytes ||
      this.#hold.bytes > HELD_BYTES_MAX
    );
  }

  async #run(): Promise<void> {
    const { clock, sink } = this.#deps;
    while (this.#closedBecause === undefined)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        this.#dispatch();
      });
    this.#alarm?.timer.cancel();
    const timeout = clock.setTimer(LAST_BATCH_MS, () => this.#stop.abort());
    await Promise.all(this.#inFlight);
    timeout.cancel();
    this.#source?.connection.close(this.#closedBecause.message);
    this.#stop.abort();
    await sink.close().catch(() => {}); // the sink is discarded anyway
    this.#onEnd(this.#closedBecause);
  }

  #dispatch(): void {
    const { clock, sink } = this.#deps;
    const nowMs = clock.now();
    if (nowMs >= this.#hold.nextRetryMs) this.#requeue(this.#hold.takeRetries());
    this.#wakeAt(this.#hold.nextRetryMs);
    if (this.#isThrottled && !this.#queue.isPaused(nowMs)) {
      this.#isThrottled = false;
      const expired = this.#discardExpired(this.#queue.items);
      this.#queue.removeIf((item) => expired.has(item));
    }
    while (this.#inFlight.size < (sink.concurrency ?? 1)) {
      const batch = this.#queue.take(nowMs);
      if (batch.length > 0) this.#track(this.#write(batch));
      else if (nowMs >= this.#probeAtMs) {
        this.#probeAtMs = nowMs + PROBE_MS;
        this.#track(sink.probe?.(this.#stop.signal) ?? Promise.resolve());
      } else {
        this.#wakeAt(Math.min(this.#queue.nextTakeMs(nowMs), this.#probeAtMs));
        break;
      }
    }
    if (!this.#isFull) this.#source?.connection.resume();
  }

  #track(work: Promise<void>): void {
    const tracked = work
      .catch((cause: unknown) =>
        this.#end(cause instanceof BridgeError ? cause : new BridgeError('UNREACHED', errorMessage(cause), { cause })),
      )
      .then(() => {
        this.#inFlight.delete(tracked);
        this.#wake();
      });
    this.#inFlight.add(tracked);
  }

  #wakeAt(atMs: number): void {
    if (atMs >= (this.#alarm?.atMs ?? Number.POSITIVE_INFINITY)) return;
    const { clock } = this.#deps;
    this.#alarm?.timer.cancel();
    const timer = clock.setTimer(Math.max(0, Math.ceil(atMs - clock.now())), () => {
      this.#alarm = undefined;
      this.#wake();
    });
    this.#alarm = { atMs, timer };
  }

  async #write(batch: readonly QueuedMessage[]): Promise<void> {
    const { clock, stats, sink, allowance, onStalled } = this.#deps;
    const hold = this.#hold;
    const wasHolding = hold.isActive;
    // A checkpoint must not pass held messages, so this batch only tests whether the target accepts anything.
    const isTrial = wasHolding && sink.resumeOffset !== undefined;
    const rejected = new Set<number>();
    const deadLetters = new Set<number>();
    let isHeld = isTrial;
    const store = async (reasons: readonly (readonly [number, Reason])[]) => {
      await this.#storeRejected(batch, new Map(reasons));
      for (const [index] of reasons) deadLetters.add(index);
    };
    const storeRejected = async (reasons: ReadonlyMap<number, Reason>, deferredCount = 0) => {
      this.#reportAnswers(batch, reasons);
      for (const index of reasons.keys()) rejected.add(index);
      if (reasons.size > 0 && reasons.size + deferredCount === batch.length) {
        const why = `the target rejects every message: ${reasons.get(batch.findLastIndex((_, index) => reasons.has(index)))?.why}`;
        const items = batch.filter((_, index) => reasons.has(index));
        if (hold.onRejected(items, why) === 'hold') isHeld = true;
      }
      // No window bounds QoS 0 messages, and the broker does not keep them.
      await store([...reasons].filter(([index]) => !isHeld || at(batch, index).packet.qos === 0));
    };
    const messages = batch.map(({ message }) => message);
    const work = { signal: this.#stop.signal, allowance, storeRejected, mayCommit: () => !isHeld };
    const deferrals = new Map<number, Deferral>((await sink.write(messages, work)) ?? []);
    this.#reportAnswers(batch, deferrals);
    this.#queue.onResult(batch, deferrals, clock.now());
    const accepted = batch.filter((_, index) => !rejected.has(index) && !deferrals.has(index));
    for (const [index, deferral] of deferrals) {
      if (!this.#queue.isFinal(batch, index, deferral)) continue;
      await store([[index, deferral]]);
      deferrals.delete(index);
    }
    if (!isHeld) stats.sent += accepted.length;
    stats.refused += deadLetters.size;
    stats.repeated += deferrals.size;
    if (!isHeld && deferrals.size < batch.length) stats.acknowledgedAtMs = clock.now();
    const heldTopics = hold.topicCount;
    for (const [index, item] of batch.entries())
      if (isHeld && !deferrals.has(index) && !deadLetters.has(index)) hold.add(item);
    this.#queue.settle(batch, deferrals, clock.now());
    // A response to a request from before the hold does not show that the target still works.
    if (wasHolding || !hold.isActive) for (const item of accepted) this.#requeue(hold.onAccepted(item));
    for (const [index, item] of batch.entries())
      if (isHeld ? deadLetters.has(index) : !deferrals.has(index)) this.#finish(item);
    if (hold.topicCount > heldTopics) this.#queue.removeIf((item) => hold.intercept(item));
    const stalled = (deferrals.size > 0 || (isHeld && !wasHolding)) && this.stalled;
    if (stalled) onStalled(stalled.why);
    // Suspects must not fill the window, because other topics could pass them.
    const mayBePassed = stalled && sink.concurrency !== undefined && this.#queue.worst?.deferral.isSuspect;
    if (mayBePassed && this.#queue.length > WINDOW_MIN / 2) enlargeWindow(this.#deps.history, this.#queue.items, clock);
    // If a deferred message has expired, close the session, because the sink may still hold the message. The next
    // session discards it.
    for (const [index, { why, cause }] of deferrals)
      if (cause === 'throttled') this.#isThrottled = true;
      else if (this.#isTooOld(at(batch, index).source)) this.close(why);
  }

  /** One answer may apply to a whole batch, so each is reported once. */
  #reportAnswers(batch: readonly QueuedMessage[], reasons: ReadonlyMap<number, Reason>): void {
    let previous: string | undefined;
    for (const [index, { unredacted }] of reasons) {
      if (unredacted !== undefined && unredacted !== previous)
        this.#deps.onAnswer(at(batch, index).message.source, unredacted);
      previous = unredacted;
    }
  }

  /** Queues messages that were held, unless they have expired meanwhile. */
  #requeue(items: readonly QueuedMessage[]): void {
    if (items.length === 0) return;
    const expired = this.#discardExpired(items);
    this.#queue.restore(items.filter((item) => !expired.has(item)));
  }

  #discardExpired(items: readonly QueuedMessage[]): ReadonlySet<QueuedMessage> {
    const expired = new Set(items.filter(({ source }) => this.#isTooOld(source)));
    this.#deps.stats.tooOld += expired.size;
    this.#deps.onDiscarded('tooOld', expired.size);
    for (const item of expired) this.#finish(item);
    return expired;
  }

  #finish(item: QueuedMessage): void {
    this.#hold.forget(item);
    this.#acknowledge(item.packet);
  }

  async #storeRejected(batch: readonly QueuedMessage[], reasons: ReadonlyMap<number, Reason>): Promise<void> {
    if (reasons.size === 0) return;
    const letters = new Map<DeadLetter, Reason>();
    for (const [index, { source }] of batch.entries()) {
      const reason = reasons.get(index);
      if (reason === undefined) continue;
      const { message: packet, publishedAtMs } = source;
      letters.set({ packet, why: reason.unredacted ?? reason.why, publishedAtMs }, reason);
    }
    this.#source?.connection.resume(); // the acknowledgements arrive on this connection
    const lost = await this.#deadLetters?.store([...letters.keys()]);
    this.#deps.onDiscarded('noDeadLetter', lost?.size ?? 0);
    for (const [letter, { why }] of letters) {
      const end = lost?.has(letter) ? '; it cannot be stored as a dead letter either, and is lost' : '';
      this.#deps.onRejected(letter.packet.topicName, `${why}${end}`);
    }
  }

  #acknowledge({ qos, packetId }: PublishPacket): void {
    if (qos > 0) this.#source?.connection.acknowledge(packetId);
  }
}

const describe = ({ source, publishedAtMs }: SinkMessage): string =>
  `the message on ${source} of ${new Date(publishedAtMs).toISOString()}`;

/** A class, because V8 reads its fields faster than those of an object built by spreading. */
class RoutedMessage implements SinkMessage {
  readonly filter: string;
  readonly topic: string;
  readonly source: string;
  readonly wildcards: SinkMessage['wildcards'];
  readonly payload: Buffer;
  readonly retain: boolean;
  readonly properties: Properties;
  readonly publishedAtMs: number;
  readonly offset: number | undefined;
  readonly shard: number | undefined;
  readonly storedAtMs: number | undefined;
  readonly isRepeated: boolean;
  readonly #from: SourceMessage;
  readonly #clusterId: string;

  constructor(from: SourceMessage, { topic, wildcards }: Routed, clusterId: string) {
    const { message, publishedAtMs, filter, offset } = from;
    this.filter = filter;
    this.topic = topic;
    this.source = message.topicName;
    this.wildcards = wildcards;
    this.payload = message.payload;
    this.retain = message.retain;
    this.properties = message.properties ?? {};
    this.publishedAtMs = publishedAtMs;
    this.offset = offset;
    this.shard = from.position === undefined ? undefined : Number.parseInt(from.position, 10);
    this.storedAtMs = refusedAtMsOf(message);
    this.isRepeated = message.dup;
    this.#from = from;
    this.#clusterId = clusterId;
  }

  get id(): string {
    return messageIdOf(this.#from, this.#clusterId);
  }
}
