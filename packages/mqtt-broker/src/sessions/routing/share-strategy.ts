// Load-balancing strategies for share groups. A strategy sees only the members and the message. Its state lasts as long
// as the group.

import { unreachable } from '@robustmq/stdx/assert';
import { hash32 } from '@robustmq/stdx/hash32';
import type { Prng } from '@robustmq/stdx/prng';
import { SESSION_OPTIONS } from '../../limits/option-tables.js';

/** The view of a member that strategies use. Sessions implement it with getters, so nothing is copied per message. */
export interface ShareMember {
  readonly clientId: string;
  /** True if the member is connected, and has send quota and an uncongested socket. */
  readonly canTakeMessage: boolean;
  /** QoS 1 and 2 messages sent and not yet acknowledged. */
  readonly inflightCount: number;
  /** Connected to this node. */
  readonly isLocal: boolean;
}

export interface ShareMessage {
  readonly topicName: string;
  readonly publisherId: string;
}

export interface ShareChoice<Session> {
  readonly message: ShareMessage;
  readonly eligible: (session: Session) => boolean;
}

type Members<Session> = readonly { readonly session: Session }[];

export interface ShareStrategy {
  /** Returns the key whose messages must stay in order, if the strategy promises an order. */
  readonly keyOf?: (message: ShareMessage) => string;
  /** Whether the strategy's promise spans publishers, so that one broker must dispatch all shards. */
  readonly needsOneDispatcher?: boolean;
  /** Returns the index of the chosen member, or -1 if none is eligible. */
  pick<Session extends ShareMember>(members: Members<Session>, choice: ShareChoice<Session>): number;
}

/**
 * The available strategies:
 *   - round_robin: the members in rotation.
 *   - random: a random member.
 *   - sticky: the same member until it has no capacity.
 *   - hash_client: by publisher, so that one member receives a publisher's messages in order.
 *   - hash_topic: by topic name, so that one member receives a topic's messages in order.
 *   - least_inflight: the member with the fewest unacknowledged messages.
 *   - local_first: round robin over the members on this node, falling back to remote members.
 */
export const SHARE_STRATEGIES = SESSION_OPTIONS.shareStrategy.choices;

export type ShareStrategyName = (typeof SHARE_STRATEGIES)[number];

const publisherOf = ({ publisherId }: ShareMessage): string => publisherId;
const topicOf = ({ topicName }: ShareMessage): string => topicName;

/** Lets round robin send runs of messages to one member, because each write to another broker has a fixed cost. */
export interface RunPacing {
  readonly isEnabled: () => boolean;
  readonly now: () => number;
}

/** Runs are sized so that each member gets a turn in every `roundMs`. The rate is measured over `sampleMs` or more. */
const RUN = { messagesMax: 64, roundMs: 250, sampleMs: 1000 };

/** Creates the strategy for one group. Strategies are stateful, so groups do not share them. */
export function createShareStrategy(name: ShareStrategyName, prng: Prng, pacing?: RunPacing): ShareStrategy {
  switch (name) {
    case 'round_robin':
      return new RoundRobin(pacing);
    case 'random':
      return new Random(prng);
    case 'sticky':
      return new Sticky(prng);
    case 'hash_client':
      return new Hashed(publisherOf);
    case 'hash_topic':
      return new Hashed(topicOf);
    case 'least_inflight':
      return new LeastInflight();
    case 'local_first':
      return new LocalFirst();
    default:
      return unreachable(name);
  }
}

/** Returns the index of the first eligible member from `start`, wrapping around, or -1. */
function eligibleFrom<Session>(
  members: Members<Session>,
  start: number,
  eligible: (session: Session) => boolean,
): number {
  for (let i = 0; i < members.length; i++) {
    const at = (start + i) % members.length;
    const member = members[at];
    if (member !== undefined && eligible(member.session)) return at;
  }
  return -1;
}

class RoundRobin implements ShareStrategy {
  readonly #pacing: RunPacing | undefined;
  #cursor = 0;
  readonly #run = { length: 1, sent: 0 };
  readonly #sample = { sinceMs: Number.NEGATIVE_INFINITY, messages: 0 };

  constructor(pacing?: RunPacing) {
    this.#pacing = pacing;
  }

  pick<Session extends ShareMember>(members: Members<Session>, { eligible }: ShareChoice<Session>): number {
    const at = eligibleFrom(members, this.#cursor, eligible);
    if (at < 0) return at;
    if (this.#pacing?.isEnabled() && members[at]?.session.canTakeMessage)
      this.#measure(this.#pacing.now(), members.length);
    if (++this.#run.sent >= this.#run.length) this.#run.sent = 0;
    this.#cursor = this.#run.sent === 0 ? at + 1 : at;
    return at;
  }

  #measure(nowMs: number, members: number): void {
    const sample = this.#sample;
    sample.messages++;
    if (nowMs - sample.sinceMs < RUN.sampleMs) return;
    const perRound = (sample.messages * RUN.roundMs) / (nowMs - sample.sinceMs);
    this.#run.length = Math.min(Math.floor(perRound / members), RUN.messagesMax);
    sample.sinceMs = nowMs;
    sample.messages = 0;
  }
}

class Random implements ShareStrategy {
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  pick<Session extends ShareMember>(members: Members<Session>, { eligible }: ShareChoice<Session>): number {
    if (members.length === 0) return -1;
    return eligibleFrom(members, this.#prng.between(0, members.length - 1), eligible);
  }
}

class Sticky implements ShareStrategy {
  readonly needsOneDispatcher = true;
  readonly #prng: Prng;
  #favourite: ShareMember | undefined;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  pick<Session extends ShareMember>(members: Members<Session>, { eligible }: ShareChoice<Session>): number {
    if (members.length === 0) return -1;
    const known = members.findIndex((member) => member.session === this.#favourite);
    const start = known >= 0 ? known : this.#prng.between(0, members.length - 1);
    const at = eligibleFrom(members, start, eligible);
    this.#favourite = members[at]?.session ?? this.#favourite;
    return at;
  }
}

/** Rendezvous hashing: when a member joins or leaves, only its own keys move. */
class Hashed implements ShareStrategy {
  readonly keyOf: (message: ShareMessage) => string;
  readonly needsOneDispatcher: boolean;
  readonly #seeds = new WeakMap<ShareMember, number>();

  constructor(keyOf: (message: ShareMessage) => string) {
    this.keyOf = keyOf;
    this.needsOneDispatcher = keyOf !== publisherOf;
  }

  pick<Session extends ShareMember>(members: Members<Session>, { message, eligible }: ShareChoice<Session>): number {
    const key = hash32(this.keyOf(message));
    let best = -1;
    let bestScore = -1;
    for (let i = 0; i < members.length; i++) {
      const session = members[i]?.session;
      if (session === undefined || !eligible(session)) continue;
      const score = mix(key ^ this.#seedOf(session));
      if (score > bestScore) {
        best = i;
        bestScore = score;
      }
    }
    return best;
  }

  #seedOf(member: ShareMember): number {
    const known = this.#seeds.get(member);
    if (known !== undefined) return known;
    const seed = hash32(member.clientId);
    this.#seeds.set(member, seed);
    return seed;
  }
}

class LeastInflight implements ShareStrategy {
  #cursor = 0;

  pick<Session extends ShareMember>(members: Members<Session>, { eligible }: ShareChoice<Session>): number {
    let best = -1;
    let fewest = Number.POSITIVE_INFINITY;
    // Rotate the starting point, so that ties are broken round-robin.
    for (let i = 0; i < members.length; i++) {
      const at = (this.#cursor + i) % members.length;
      const session = members[at]?.session;
      if (session === undefined || session.inflightCount >= fewest || !eligible(session)) continue;
      best = at;
      fewest = session.inflightCount;
    }
    if (best >= 0) this.#cursor = best + 1;
    return best;
  }
}

class LocalFirst implements ShareStrategy {
  readonly #local = new RoundRobin();
  readonly #any = new RoundRobin();

  pick<Session extends ShareMember>(members: Members<Session>, choice: ShareChoice<Session>): number {
    const eligible = (session: Session) => session.isLocal && choice.eligible(session);
    const local = this.#local.pick(members, { ...choice, eligible });
    return local >= 0 ? local : this.#any.pick(members, choice);
  }
}

/** The MurmurHash3 finalizer: every input bit affects every output bit. */
function mix(value: number): number {
  let hash = value;
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
