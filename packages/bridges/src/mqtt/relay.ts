// Relays messages between the connections to the local broker and the remote broker.
//
//   - A message is acknowledged to its source after the destination has acknowledged it, or after the destination has
//     rejected it and the local broker has stored it as a dead letter.
//   - An outbound message keeps the packet id that the local broker assigned, so acknowledgements cannot be confused.
//     After a reconnect, the local session redelivers in-flight messages with the same ids, before any new message.
//   - An error is not a rejection. Both connections close, and the messages are resent after the reconnect.

import {
  BRIDGE_PATH,
  PROPERTY_COUNT_MAX,
  type PublishPacket,
  ReasonCode,
  type RetainedState,
  type UnreadablePublish,
} from '@robustmq/mqtt-broker/client';
import { assert } from '@robustmq/stdx/assert';
import { ChurnMap } from '@robustmq/stdx/churn-map';
import type { Clock } from '@robustmq/stdx/clock';
import { PacedAcks } from '../client/ack-pacer.js';
import { type ClientConnection, reasonInWords } from '../client/client-connection.js';
import type { BridgeNumbers } from '../contract/bridge-stats.js';
import { type Preset, whyNotTopic } from '../contract/cloud-presets.js';
import { type DeadLetter, REFUSED_HERE, refusedAtMsOf, toDeadLetter } from '../contract/dead-letter.js';
import { NAMELESS, type Routes } from '../contract/topic-routes.js';
import type { ClosingMessages } from './poison-messages.js';
import {
  hasPassed,
  propertyCountOf,
  type TakenMessage,
  takePublishedAt,
  withAddedTime,
  withoutIdentifiers,
  withProperty,
  withPublishedAt,
} from './user-properties.js';

export interface RelayOptions {
  readonly name: string;
  readonly out: Routes;
  readonly in: Routes;
  /** The id of this cluster for loop detection; undefined if loop detection is disabled. */
  readonly pathId: string | undefined;
  readonly maxAgeMs: number | undefined;
  /** Whether outbound messages carry their publish time. */
  readonly tellsPublishedAt: boolean;
  readonly preset: Preset;
}

/** Whether the local broker must add the publish time to messages. */
export const needsPublishedAt = ({ maxAgeMs, tellsPublishedAt }: RelayOptions): boolean =>
  maxAgeMs !== undefined || tellsPublishedAt;

/** The limits that the remote broker announced. */
export interface LineTerms {
  readonly maximumPacketSize: number;
  readonly maximumQoS: 0 | 1 | 2;
  readonly takesRetained: boolean;
  /** The id of the remote cluster; undefined if it did not send one. */
  readonly clusterId: string | undefined;
}

export interface RelayHistory {
  /** The number of error responses to each message, by packet id. */
  readonly errors: Map<number, number>;
  readonly closing: ClosingMessages;
  /** The number of consecutive messages that the remote broker has rejected. */
  refusedInARow: number;
}

export interface RelayDeps {
  readonly clock: Clock;
  readonly numbers: BridgeNumbers;
  /** State that persists across reconnects. */
  readonly history: RelayHistory;
  /** Called for each rejected message. */
  readonly onRefused: (topicName: string, why: string) => void;
  /** Called if the remote broker rejects everything. This indicates a configuration error, so messages stay queued. */
  readonly onHeld: (why: string) => void;
}

/** The number of error responses after which a message counts as rejected. */
const ERRORS_MAX = 5;
/** The number of consecutive rejections after which the configuration is assumed to be wrong. */
const REFUSED_MAX = 20;
/** The highest packet id is reserved for SUBSCRIBE. */
const PACKET_IDS = 65_534;
/** A skipped message is retried after this much idle time. */
const RETRY_MS = 10_000;
const TOPIC_BYTES_MAX = 65_535;
/** The size that a bridge may add to a message, within the allowance of the broker's bridge-link.ts. */
const ADDED_BYTES_MAX = 1024;
const ADDED_PROPERTIES_MAX = 4;

const TOO_LARGE = 'it is larger than the other side takes';
const REFUSALS = new Map<ReasonCode, string>([
  [ReasonCode.notAuthorized, 'the other side does not allow it'],
  [ReasonCode.topicNameInvalid, 'the other side takes no such topic'],
  [ReasonCode.packetTooLarge, TOO_LARGE],
  [ReasonCode.payloadFormatInvalid, 'the other side does not take its payload'],
]);
const ERRORS: ReadonlySet<ReasonCode> = new Set([ReasonCode.unspecifiedError, ReasonCode.implementationSpecificError]);

/** An outbound message with its destination topic. */
interface Leaving {
  readonly packet: PublishPacket;
  readonly topicName: string;
}

export class Relay {
  readonly #options: RelayOptions;
  readonly #deps: RelayDeps;
  readonly #link: ClientConnection;
  readonly #acks: PacedAcks;
  readonly #line: ClientConnection;
  readonly #terms: LineTerms;
  /** Messages that the remote broker has not acknowledged, by packet id. */
  readonly #underWay = new ChurnMap<number, PublishPacket>();
  /** Messages that wait for a preset's rate or window limit, or for poison message detection. */
  readonly #held: Leaving[] = [];
  /** The number of messages sent in the current second, if the preset has a rate limit. */
  #inSecond = 0;
  /** Messages that are skipped because they caused earlier disconnects. */
  readonly #leftOut: Leaving[] = [];
  #bytesUnderWay = 0;
  /** The number of poison messages that are being stored as dead letters. */
  #refusing = 0;
  /** The shared properties object for the common case of a message without properties. */
  readonly #pathAlone: PublishPacket['properties'];
  /** Callbacks for acknowledgements from the local broker, by packet id. */
  readonly #toKeep = new ChurnMap<number, (reasonCode: ReasonCode) => void>();
  #lastId = 0;
  #hasClosed = false;

  constructor(
    options: RelayOptions,
    sides: { readonly link: ClientConnection; readonly line: ClientConnection; readonly terms: LineTerms },
    deps: RelayDeps,
  ) {
    this.#options = options;
    this.#deps = deps;
    this.#link = sides.link;
    this.#acks = new PacedAcks(sides.link, deps.clock);
    this.#line = sides.line;
    this.#terms = sides.terms;
    const { pathId } = options;
    this.#pathAlone = pathId === undefined ? undefined : { userProperties: [[BRIDGE_PATH, pathId]] };
    sides.link.onDrain = () => sides.line.resume();
    sides.line.onDrain = () => sides.link.resume();
  }

  /** The oldest message that the remote broker has not acknowledged. */
  get oldest(): PublishPacket | undefined {
    const [first] = this.#underWay.values();
    return first;
  }

  /** Handles a message from the local broker. */
  send(packet: PublishPacket): void {
    const { maxAgeMs, out } = this.#options;
    const { clock, numbers } = this.#deps;
    const routed = out.find(packet.topicName);
    if (routed === undefined) this.#leaveOut(packet);
    else if (this.#hasCircled(packet)) {
      numbers.circled++;
      this.#done(packet);
    } else if (maxAgeMs !== undefined && clock.wallTime() - takePublishedAt(packet).publishedAtMs > maxAgeMs) {
      numbers.tooOld++;
      this.#done(packet);
    } else if (this.#held.length === 0 && this.#mayForward(packet)) this.#forward(packet, routed.topic);
    else this.#held.push({ packet, topicName: routed.topic });
  }

  #leaveOut(packet: PublishPacket): void {
    const why = this.#options.out.whyRefused(packet);
    if (why === undefined) this.#done(packet);
    else {
      const { message, publishedAtMs } = this.#withoutTime(packet);
      this.#keepRefused({ packet: message, why, publishedAtMs }, () => this.#done(packet));
    }
  }

  /** Whether another message would be sent immediately. */
  get hasRoom(): boolean {
    return this.#held.length === 0 && !this.#line.isFull;
  }

  /** Sends a retained message that the remote broker has missed. It has no local packet id, so it is sent at QoS 0. */
  sendRetained({ topicName, payload, properties, publishedAtMs }: RetainedState): void {
    const packet = { topicName, payload, properties, qos: 0, retain: true, dup: false, packetId: 0 } as const;
    this.send(needsPublishedAt(this.#options) ? withAddedTime(packet, publishedAtMs) : packet);
  }

  /** Whether the message has already passed through this cluster or the remote cluster. */
  #hasCircled(packet: PublishPacket): boolean {
    const { pathId } = this.#options;
    const { clusterId } = this.#terms;
    if (pathId === undefined || packet.properties === undefined) return false;
    // Inbound messages that arrived while the bridge drained an assigned queue were published with that queue's client
    // id.
    if (hasPassed(packet, `${pathId}-${this.#options.name}`)) return true;
    return hasPassed(packet, pathId) || (clusterId !== undefined && hasPassed(packet, clusterId));
  }

  #mayForward({ payload }: PublishPacket): boolean {
    const { messagesPerSecondMax, windowBytes } = this.#options.preset;
    if (this.#inSecond >= messagesPerSecondMax) return false;
    if (this.#underWay.size > 0 && this.#bytesUnderWay + payload.length > windowBytes) return false;
    return this.#underWay.size + this.#refusing === 0 || !this.#deps.history.closing.isSuspected;
  }

  /** Counts a message against the preset's rate limit. The first message starts the one-second window. */
  #count(): void {
    if (this.#options.preset.messagesPerSecondMax === Number.POSITIVE_INFINITY || this.#inSecond++ > 0) return;
    this.#deps.clock.setTimer(1000, () => {
      this.#inSecond = 0;
      if (this.#line.isOpen) this.#sendHeld();
    });
  }

  #sendHeld(): void {
    for (let [next] = this.#held; next !== undefined && this.#mayForward(next.packet); [next] = this.#held) {
      this.#held.shift();
      this.#forward(next.packet, next.topicName);
    }
  }

  #forward(packet: PublishPacket, topicName: string): void {
    const { closing } = this.#deps.history;
    const why = whyNotTopic(this.#options.preset, topicName);
    if (why !== undefined) this.#refuse(packet, why);
    else if (closing.isEvery) {
      closing.beginAnew();
      this.#deps.onHeld('the other side closes the connection, whatever it is sent');
    } else {
      const verdict = closing.verdictOn(packet.packetId);
      if (verdict === 'send') this.#write(packet, topicName);
      else if (verdict === 'refused') this.#refuseClosing(packet);
      else if (this.#leftOut.push({ packet, topicName }) === 1)
        this.#deps.clock.setTimer(RETRY_MS, () => this.#retryLeftOut());
    }
  }

  #retryLeftOut(): void {
    const next = this.#line.isOpen && this.#underWay.size === 0 ? this.#leftOut.shift() : undefined;
    if (next === undefined) return;
    const { packet, topicName } = next;
    const isSuperseded = this.#deps.history.closing.isSuperseded(packet.packetId);
    this.#write(isSuperseded ? { ...packet, retain: false } : packet, topicName);
  }

  #write(packet: PublishPacket, topicName: string): void {
    const { maximumPacketSize, maximumQoS, takesRetained } = this.#terms;
    const { payload, dup } = packet;
    const qos = maximumQoS === 0 ? 0 : packet.qos;
    const retain = packet.retain && takesRetained;
    const packetId = qos === 0 ? 0 : packet.packetId;
    const leaving = { topicName, payload, qos, retain, dup, packetId, properties: this.#propertiesThere(packet) };
    if (this.#line.publish(leaving, maximumPacketSize) === 'too large') {
      this.#refuse(packet, TOO_LARGE);
      return;
    }
    this.#count();
    if (dup) this.#deps.numbers.repeated++;
    if (qos === 0) {
      this.#deps.numbers.sent++;
      this.#done(packet);
    } else this.#underWay.set(packet.packetId, packet);
    if (qos > 0) this.#bytesUnderWay += payload.length;
    if (this.#line.isFull) this.#link.pause();
  }

  /** Returns the properties with which a message is sent to the remote broker. */
  #propertiesThere(packet: PublishPacket): PublishPacket['properties'] {
    const { pathId, tellsPublishedAt } = this.#options;
    if (packet.properties === undefined) return this.#pathAlone;
    const { message, publishedAtMs } = this.#withoutTime(packet);
    const plain = withoutIdentifiers(message);
    const dated = tellsPublishedAt ? withPublishedAt(plain, publishedAtMs) : plain;
    return (pathId === undefined ? dated : withProperty(dated, BRIDGE_PATH, pathId)).properties;
  }

  /** Removes the properties that the local broker added. */
  #withoutTime(packet: PublishPacket): Pick<TakenMessage, 'message' | 'publishedAtMs'> {
    return needsPublishedAt(this.#options) ? takePublishedAt(packet) : { message: packet, publishedAtMs: Number.NaN };
  }

  /** Handles a PUBACK from the remote broker. */
  onAnswer(packetId: number, reasonCode: ReasonCode): void {
    const packet = this.#underWay.get(packetId);
    if (packet === undefined) {
      this.#close(`the other side acknowledges packet id ${packetId}, which is not under way`);
      return;
    }
    const { clock, history, numbers } = this.#deps;
    const outcome = this.#outcomeOf(packetId, reasonCode);
    if (outcome === 'failed') {
      this.#close(`the other side could not take a message: ${reasonInWords(reasonCode)}; it is sent again`);
      return;
    }
    this.#underWay.delete(packetId);
    this.#bytesUnderWay -= packet.payload.length;
    history.errors.delete(packetId);
    history.closing.answered(packet);
    numbers.acknowledgedAtMs = clock.now();
    if (outcome === 'taken') {
      history.refusedInARow = 0;
      numbers.sent++;
      this.#done(packet);
    } else this.#refuse(packet, outcome.refusal);
    this.#retryLeftOut();
    this.#sendHeld();
  }

  #refuseClosing(packet: PublishPacket): void {
    this.#refusing++;
    this.#refuse(packet, 'the other side closes the connection when it comes', () => {
      this.#refusing--;
      this.#deps.history.closing.settled(packet.packetId);
      this.#sendHeld();
    });
  }

  /** Flushes pending acknowledgements. Called before the local connection closes. */
  finish(): void {
    this.#acks.finish();
  }

  /** Handles the loss of the remote connection. */
  onLineClosed(): void {
    const { oldest } = this;
    if (oldest !== undefined && !this.#hasClosed) this.#deps.history.closing.closedWith(oldest);
  }

  #close(why: string): void {
    this.#hasClosed = true;
    this.#line.close(why);
  }

  #outcomeOf(packetId: number, reasonCode: ReasonCode): 'taken' | 'failed' | { readonly refusal: string } {
    if (reasonCode < ReasonCode.unspecifiedError) return 'taken';
    const refusal = REFUSALS.get(reasonCode);
    if (refusal !== undefined) return { refusal };
    if (!ERRORS.has(reasonCode)) return 'failed'; // a quota, or a code unrelated to the message
    const { errors } = this.#deps.history;
    const count = (errors.get(packetId) ?? 0) + 1;
    errors.set(packetId, count);
    return count < ERRORS_MAX ? 'failed' : { refusal: `the other side answered ${count} times that it failed` };
  }

  /** Handles a message from the remote broker. `isBacklog` means that it was queued there for a removed filter. */
  receive(packet: PublishPacket, { isBacklog }: { readonly isBacklog: boolean }): void {
    const routed = this.#options.in.find(packet.topicName);
    const { pathId, name } = this.#options;
    const { numbers } = this.#deps;
    // Other bridges of this cluster must forward inbound messages, so the loop marker is specific to this bridge.
    const mark = `${pathId}-${name}`;
    const answer = () => {
      if (packet.qos > 0) this.#line.acknowledge(packet.packetId);
    };
    const refuse = (why: string) =>
      this.#keepRefused({ packet, why: `${REFUSED_HERE}: ${why}`, publishedAtMs: Number.NaN }, answer);
    if (routed === undefined) {
      if (isBacklog) refuse('it was queued at the other side for a route that was removed');
      else if (this.#options.in.isNameless(packet.topicName)) refuse(NAMELESS);
      else answer();
    } else if (pathId !== undefined && (hasPassed(packet, pathId) || hasPassed(packet, mark))) {
      numbers.circled++;
      answer();
    } else {
      const { clusterId } = this.#terms;
      const from = clusterId === undefined ? packet : withProperty(packet, BRIDGE_PATH, clusterId);
      const passed = pathId === undefined ? packet : withProperty(from, BRIDGE_PATH, mark);
      this.#keep({ ...passed, topicName: routed.topic }, (refusal) => {
        if (refusal === undefined) {
          numbers.received++;
          answer();
        } else refuse(refusal);
      });
    }
    if (this.#link.isFull) this.#line.pause();
  }

  /** Discards an inbound message that is too malformed to be delivered, even as a dead letter. */
  skip({ topicName, qos, packetId, why }: UnreadablePublish): void {
    this.#deps.numbers.refused++;
    this.#deps.onRefused(topicName, `${why}: it is left out`);
    if (qos > 0) this.#line.acknowledge(packetId);
  }

  /** Handles a PUBACK from the local broker for an inbound message or a dead letter. */
  onKept(packetId: number, reasonCode: ReasonCode): void {
    const toKeep = this.#toKeep.get(packetId);
    assert(toKeep !== undefined, 'this broker acknowledges what it was sent', packetId);
    this.#toKeep.delete(packetId);
    toKeep(reasonCode);
  }

  /** Publishes to the local broker. `then` receives the rejection reason, or undefined on success. */
  #keep(packet: PublishPacket, then: (refusal: string | undefined) => void): void {
    const packetId = packet.qos === 0 ? 0 : this.#newId();
    const message = { ...withoutIdentifiers(packet), dup: false, qos: packetId === 0 ? 0 : 1, packetId } as const;
    const unfit = this.#publishHere(message);
    if (unfit !== undefined || packetId === 0) {
      then(unfit);
      return;
    }
    this.#toKeep.set(packetId, (reasonCode) => {
      if (reasonCode < ReasonCode.unspecifiedError) return then(undefined);
      const reason = reasonInWords(reasonCode);
      // For a retained message, a quota error means the retained limit. If the disk is full, the dead letter fails too.
      const isOfMessage = REFUSALS.has(reasonCode) || (packet.retain && reasonCode === ReasonCode.quotaExceeded);
      if (isOfMessage) then(reason);
      else this.#link.close(`this broker could not keep a message: ${reason}; it comes again`);
    });
  }

  /** Publishes the message, or returns the reason why the local broker would close the connection on it. */
  #publishHere(message: PublishPacket): string | undefined {
    const { packetBytesMax } = this.#link;
    if (3 * message.topicName.length > TOPIC_BYTES_MAX && Buffer.byteLength(message.topicName) > TOPIC_BYTES_MAX)
      return 'its topic is too long';
    if (message.properties?.topicAlias !== undefined) return 'it has a topic alias, and the bridge has allowed none';
    if (propertyCountOf(message) > PROPERTY_COUNT_MAX + ADDED_PROPERTIES_MAX)
      return `it has more than ${PROPERTY_COUNT_MAX} properties`;
    if (this.#link.publish(message, packetBytesMax + ADDED_BYTES_MAX) === 'written') return undefined;
    return `it is larger than mqtt.limits.max_packet_bytes (${packetBytesMax})`;
  }

  #newId(): number {
    assert(this.#toKeep.size < PACKET_IDS, 'each message under way has a packet id of its own');
    do this.#lastId = (this.#lastId % PACKET_IDS) + 1;
    while (this.#toKeep.has(this.#lastId));
    return this.#lastId;
  }

  /** Rejects an outbound message. Calls `then` when it is stored as a dead letter. */
  #refuse(packet: PublishPacket, why: string, then: () => void = () => {}): void {
    const { history, onHeld } = this.#deps;
    if (refusedAtMsOf(packet) === undefined && ++history.refusedInARow > REFUSED_MAX) {
      onHeld(`the other side refuses all it is sent: ${why}`);
      return;
    }
    const { message, publishedAtMs } = this.#withoutTime(packet);
    this.#keepRefused({ packet: message, why, publishedAtMs }, () => {
      this.#done(packet);
      then();
    });
  }

  /** Stores a dead letter, and then calls `done`. */
  #keepRefused(letter: DeadLetter, done: () => void): void {
    const { numbers, onRefused } = this.#deps;
    const { packet, why } = letter;
    this.#keep(toDeadLetter(this.#options.name, letter), (refusal) => {
      numbers.refused++;
      onRefused(
        packet.topicName,
        refusal === undefined ? why : `${why}; it cannot be a dead letter either, and is lost`,
      );
      done();
    });
  }

  #done({ qos, packetId }: PublishPacket): void {
    if (qos > 0) this.#acks.add(packetId);
  }
}
