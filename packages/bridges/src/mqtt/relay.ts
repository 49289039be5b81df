// Passes messages between two connections: the link to this broker, and the line to another one.
//
//   - A message is acknowledged where it came from when the side it went to has acknowledged it, or has refused it and
//     this broker keeps it as a dead letter.
//   - What leaves has the packet id that it has on the link. So no acknowledgement can be taken for that of another
//     message, and after a break each message goes out again with its id, before anything new: the session on the link
//     sends it in that order.
//   - An error is no refusal: the connections end, and the messages are sent again on the next ones.

import { BRIDGE_PATH, type PublishPacket, ReasonCode } from '@robustmq/mqtt-broker/client';
import { assert } from '@robustmq/stdx/assert';
import { ChurnMap } from '@robustmq/stdx/churn-map';
import type { Clock } from '@robustmq/stdx/clock';
import type { BridgeNumbers } from '../contract/bridge-numbers.js';
import { type DeadLetter, REFUSED_HERE, refusedAtMsOf, toDeadLetter } from '../contract/dead-letter.js';
import type { Preset } from '../contract/presets.js';
import type { Routes } from '../contract/routes.js';
import type { ClientConnection } from '../link/client-connection.js';
import { PacedAcks } from '../link/paced-acks.js';
import type { ClosingMessages } from './closing-messages.js';
import {
  hasPassed,
  type TakenMessage,
  takePublishedAt,
  withoutIdentifiers,
  withProperty,
  withPublishedAt,
} from './properties.js';

export interface RelayOptions {
  readonly name: string;
  readonly out: Routes;
  readonly in: Routes;
  /** The id of this cluster, for messages that come back in a circle; undefined where that is left out. */
  readonly pathId: string | undefined;
  readonly maxAgeMs: number | undefined;
  /** Whether messages tell the other side when they were published. */
  readonly tellsPublishedAt: boolean;
  readonly preset: Preset;
}

/** Whether this broker has to say when messages were published. */
export const needsPublishedAt = ({ maxAgeMs, tellsPublishedAt }: RelayOptions): boolean =>
  maxAgeMs !== undefined || tellsPublishedAt;

/** What the other side takes. */
export interface LineTerms {
  readonly maximumPacketSize: number;
  readonly maximumQoS: 0 | 1 | 2;
  readonly takesRetained: boolean;
  /** The id of the other cluster; undefined where it has told none. */
  readonly clusterId: string | undefined;
}

export interface RelayHistory {
  /** How often an error has answered each message, by packet id. */
  readonly errors: Map<number, number>;
  readonly closing: ClosingMessages;
  /** Messages that the other side has refused since it last took one. */
  refusedInARow: number;
}

export interface RelayDeps {
  readonly clock: Clock;
  readonly numbers: BridgeNumbers;
  /** Kept over all connections of the bridge. */
  readonly history: RelayHistory;
  /** Called with each message that is refused. */
  readonly onRefused: (topicName: string, why: string) => void;
  /** Called when the other side refuses everything: it is the configuration, and messages are kept. */
  readonly onHeld: (why: string) => void;
}

/** Errors that answer one message before it counts as refused. */
const ERRORS_MAX = 5;
/** Messages that are refused one after the other before the configuration counts as wrong. */
const REFUSED_MAX = 20;
const PACKET_IDS = 65_535;

const TOO_LARGE = 'it is larger than the other side takes';
const REFUSALS = new Map<ReasonCode, string>([
  [ReasonCode.notAuthorized, 'the other side does not allow it'],
  [ReasonCode.topicNameInvalid, 'the other side takes no such topic'],
  [ReasonCode.packetTooLarge, TOO_LARGE],
  [ReasonCode.payloadFormatInvalid, 'the other side does not take its payload'],
]);
const ERRORS: ReadonlySet<ReasonCode> = new Set([ReasonCode.unspecifiedError, ReasonCode.implementationSpecificError]);

export class Relay {
  readonly #options: RelayOptions;
  readonly #deps: RelayDeps;
  readonly #link: ClientConnection;
  readonly #acks: PacedAcks;
  readonly #line: ClientConnection;
  readonly #terms: LineTerms;
  /** By packet id, messages that the other side has not acknowledged. */
  readonly #underWay = new ChurnMap<number, PublishPacket>();
  /** Messages to send when those under way were answered, while the bridge looks for the one that ends connections. */
  readonly #held: { readonly packet: PublishPacket; readonly topicName: string }[] = [];
  /** Messages that have left in this second, where the other side takes only so many. */
  #inSecond = 0;
  /** Messages that are not sent, because the connections before have ended with them. */
  #leftOut: PublishPacket[] = [];
  /** Of these, those that are about to become dead letters. */
  #refusing = 0;
  /** The properties of most messages: their publishers gave them none. */
  readonly #pathAlone: PublishPacket['properties'];
  /** By packet id on the link, what to do when this broker keeps the message. */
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

  /** The message that has waited longest for the other side. */
  get oldest(): PublishPacket | undefined {
    const [first] = this.#underWay.values();
    return first;
  }

  /** A message of this broker. */
  send(packet: PublishPacket): void {
    const { maxAgeMs, out } = this.#options;
    const { clock, numbers } = this.#deps;
    const routed = out.find(packet.topicName);
    if (routed === undefined) this.#done(packet);
    else if (this.#hasCircled(packet)) {
      numbers.circled++;
      this.#done(packet);
    } else if (maxAgeMs !== undefined && clock.wallTime() - takePublishedAt(packet).publishedAtMs > maxAgeMs) {
      numbers.tooOld++;
      this.#done(packet);
    } else if (this.#held.length === 0 && this.#mayForward) this.#forward(packet, routed.topic);
    else this.#held.push({ packet, topicName: routed.topic });
  }

  /** Whether the message was here before, or at the other side. */
  #hasCircled(packet: PublishPacket): boolean {
    const { pathId } = this.#options;
    const { clusterId } = this.#terms;
    if (pathId === undefined || packet.properties === undefined) return false;
    // what came in while the bridge read the queue of a removed one was published under that one's client id
    if (hasPassed(packet, `${pathId}-${this.#options.name}`)) return true;
    return hasPassed(packet, pathId) || (clusterId !== undefined && hasPassed(packet, clusterId));
  }

  get #mayForward(): boolean {
    if (this.#inSecond === this.#options.preset.messagesPerSecondMax) return false;
    return this.#underWay.size + this.#refusing === 0 || !this.#deps.history.closing.isSuspected;
  }

  /** Where the other side takes only so many in a second, the first message begins it. */
  #count(): void {
    if (this.#options.preset.messagesPerSecondMax === Number.POSITIVE_INFINITY || this.#inSecond++ > 0) return;
    this.#deps.clock.setTimer(1000, () => {
      this.#inSecond = 0;
      if (this.#line.isOpen) this.#sendHeld();
    });
  }

  #sendHeld(): void {
    while (this.#held.length > 0 && this.#mayForward) {
      const next = this.#held.shift();
      if (next !== undefined) this.#forward(next.packet, next.topicName);
    }
  }

  #forward(packet: PublishPacket, topicName: string): void {
    const { maximumPacketSize, maximumQoS, takesRetained } = this.#terms;
    const { topicLevelsMax } = this.#options.preset;
    if (Number.isFinite(topicLevelsMax) && topicName.split('/').length > topicLevelsMax) {
      this.#refuse(packet, `the other side takes topics of up to ${topicLevelsMax} levels`);
      return;
    }
    const { closing } = this.#deps.history;
    if (closing.isEvery) {
      closing.beginAnew();
      this.#deps.onHeld('the other side closes the connection, whatever it is sent');
      return;
    }
    if (closing.isLeftOut(packet.packetId)) {
      this.#leftOut.push(packet);
      return;
    }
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
    if (this.#line.isFull) this.#link.pause();
  }

  /** The properties of a message as the other side gets them. */
  #propertiesThere(packet: PublishPacket): PublishPacket['properties'] {
    const { pathId, tellsPublishedAt } = this.#options;
    if (packet.properties === undefined) return this.#pathAlone;
    const { message, publishedAtMs } = this.#withoutTime(packet);
    const plain = withoutIdentifiers(message);
    const dated = tellsPublishedAt ? withPublishedAt(plain, publishedAtMs) : plain;
    return (pathId === undefined ? dated : withProperty(dated, BRIDGE_PATH, pathId)).properties;
  }

  /** Takes off what this broker has added. */
  #withoutTime(packet: PublishPacket): Pick<TakenMessage, 'message' | 'publishedAtMs'> {
    return needsPublishedAt(this.#options) ? takePublishedAt(packet) : { message: packet, publishedAtMs: Number.NaN };
  }

  /** The other side has answered a message. */
  onAnswer(packetId: number, reasonCode: ReasonCode): void {
    const packet = this.#underWay.get(packetId);
    if (packet === undefined) {
      this.#close(`the other side acknowledges packet id ${packetId}, which is not under way`);
      return;
    }
    const { clock, history, numbers } = this.#deps;
    const outcome = this.#outcomeOf(packetId, reasonCode);
    if (outcome === 'failed') {
      this.#close(`the other side could not take a message (0x${reasonCode.toString(16)}): it is sent again`);
      return;
    }
    this.#underWay.delete(packetId);
    history.errors.delete(packetId);
    history.closing.settled(packetId);
    numbers.acknowledgedAtMs = clock.now();
    if (outcome === 'taken') {
      history.refusedInARow = 0;
      numbers.sent++;
      this.#done(packet);
      this.#refuseLeftOut();
    } else this.#refuse(packet, outcome.refusal);
    this.#sendHeld();
  }

  /** The other side takes messages, and so it is not at fault itself. */
  #refuseLeftOut(): void {
    const { closing } = this.#deps.history;
    const all = this.#leftOut;
    this.#leftOut = [];
    this.#refusing += all.length;
    for (const packet of all)
      this.#refuse(packet, 'the other side closes the connection when it comes', () => {
        this.#refusing--;
        closing.settled(packet.packetId);
        this.#sendHeld();
      });
  }

  /** The link is about to close: what the other side has is acknowledged. */
  finish(): void {
    this.#acks.finish();
  }

  /** The line has ended. */
  onLineClosed(): void {
    const { oldest } = this;
    if (oldest !== undefined && !this.#hasClosed) this.#deps.history.closing.closedWith(oldest.packetId);
  }

  #close(why: string): void {
    this.#hasClosed = true;
    this.#line.close(why);
  }

  #outcomeOf(packetId: number, reasonCode: ReasonCode): 'taken' | 'failed' | { readonly refusal: string } {
    if (reasonCode < ReasonCode.unspecifiedError) return 'taken';
    const refusal = REFUSALS.get(reasonCode);
    if (refusal !== undefined) return { refusal };
    if (!ERRORS.has(reasonCode)) return 'failed'; // there is no room, or the code says nothing of the message
    const { errors } = this.#deps.history;
    const count = (errors.get(packetId) ?? 0) + 1;
    errors.set(packetId, count);
    return count < ERRORS_MAX ? 'failed' : { refusal: `the other side answered ${count} times that it failed` };
  }

  /** A message of the other side. */
  receive(packet: PublishPacket): void {
    const routed = this.#options.in.find(packet.topicName);
    const { pathId, name } = this.#options;
    const { numbers } = this.#deps;
    // Other bridges of this cluster pass on what came in, so what comes in has a mark that none but this bridge heeds.
    const mark = `${pathId}-${name}`;
    const answer = () => {
      if (packet.qos > 0) this.#line.acknowledge(packet.packetId);
    };
    if (routed === undefined) answer();
    else if (pathId !== undefined && (hasPassed(packet, pathId) || hasPassed(packet, mark))) {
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
        } else this.#keepRefused({ packet, why: refusal, publishedAtMs: Number.NaN }, answer);
      });
    }
    if (this.#link.isFull) this.#line.pause();
  }

  /** This broker has answered a message that came in, or a dead letter. */
  onKept(packetId: number, reasonCode: ReasonCode): void {
    const toKeep = this.#toKeep.get(packetId);
    assert(toKeep !== undefined, 'this broker acknowledges what it was sent', packetId);
    this.#toKeep.delete(packetId);
    toKeep(reasonCode);
  }

  /** Publishes here; `then` hears why the message was refused, or undefined. */
  #keep(packet: PublishPacket, then: (refusal: string | undefined) => void): void {
    const message = { ...withoutIdentifiers(packet), dup: false };
    if (packet.qos === 0) {
      this.#link.publish(message);
      then(undefined);
      return;
    }
    const packetId = this.#newId();
    this.#toKeep.set(packetId, (reasonCode) => {
      if (reasonCode < ReasonCode.unspecifiedError) then(undefined);
      else if (REFUSALS.has(reasonCode)) then(REFUSED_HERE);
      else this.#link.close(`this broker could not keep a message (0x${reasonCode.toString(16)}): it comes again`);
    });
    this.#link.publish({ ...message, qos: 1, packetId });
  }

  #newId(): number {
    assert(this.#toKeep.size < PACKET_IDS, 'each message under way has a packet id of its own');
    do this.#lastId = (this.#lastId % PACKET_IDS) + 1;
    while (this.#toKeep.has(this.#lastId));
    return this.#lastId;
  }

  /** Calls `then` when the message is kept as a dead letter. */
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

  /** Keeps the message as a dead letter, and only then calls `done`. */
  #keepRefused(letter: DeadLetter, done: () => void): void {
    const { numbers, onRefused } = this.#deps;
    const { packet, why } = letter;
    this.#keep(toDeadLetter(this.#options.name, letter), (refusal) => {
      numbers.refused++;
      onRefused(packet.topicName, refusal === undefined ? why : `${why}; and ${refusal} as a dead letter: it is lost`);
      done();
    });
  }

  #done({ qos, packetId }: PublishPacket): void {
    if (qos > 0) this.#acks.add(packetId);
  }
}
