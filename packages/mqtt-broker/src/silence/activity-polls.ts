// In a cluster, one broker watches all topics. It polls each peer every second for the topics that were published
// there, and raises an alarm only for a time that all responses cover.
//
// Requests and responses are JSON in an unnumbered frame, which earlier releases ignore. A request confirms the
// previous response. If it does not, the peer includes those topics again.

import { encodeFrame, FrameType } from '../cluster/inter-broker-wire-format.js';
import type { PeerConnection } from '../cluster/peer-connection.js';
import type { SilenceReport } from './silence-report.js';
import { LEARNED } from './topic-history.js';
import { TOPICS_MAX } from './topic-table.js';
import type { WatchRule } from './watch-rules.js';

export type Peer = Pick<PeerConnection, 'node' | 'epoch' | 'isHeard' | 'sendFleeting'>;

export interface Activity {
  readonly topics: readonly (readonly [topic: string, client: string])[];
  /** Clients with topics that did not fit. */
  readonly omitted: readonly string[];
}

export interface PollRequest {
  readonly kind: 'request';
  /** The time of the request on the watching broker. */
  readonly at: number;
  /** The `at` of the last response received. */
  readonly confirmed: number | undefined;
  readonly rules: readonly WatchRule[];
}

export interface PollResponse extends Activity {
  readonly kind: 'response';
  readonly at: number;
}

export function sendPoll(peer: Peer, poll: PollRequest | PollResponse): void {
  peer.sendFleeting(encodeFrame(FrameType.activity, Buffer.from(JSON.stringify(poll))));
}

const OMITTED_CLIENTS_MAX = 100_000;
/** Seconds after which a request counts as lost. */
export const POLL_TIMEOUT = 5;

/** The topics published on this broker that the watching broker has not collected yet. */
export class ActivityBuffer {
  #topics = new Map<string, string>();
  #omitted = new Set<string>();

  add(topic: string, client: string, limit: number): void {
    // Topics with a configured limit have extra room, so that other traffic cannot displace them.
    const capacity = limit === LEARNED ? TOPICS_MAX : 2 * TOPICS_MAX;
    if (this.#topics.size < capacity || this.#topics.has(topic)) this.#topics.set(topic, client);
    else if (this.#omitted.size < OMITTED_CLIENTS_MAX) this.#omitted.add(client);
  }

  /** Takes back activity whose response was lost. */
  restore({ topics, omitted }: Activity): void {
    for (const [topic, client] of topics) if (!this.#topics.has(topic)) this.add(topic, client, 1);
    for (const client of omitted) if (this.#omitted.size < OMITTED_CLIENTS_MAX) this.#omitted.add(client);
  }

  take(): Activity {
    const activity = { topics: [...this.#topics], omitted: [...this.#omitted] };
    this.#topics = new Map();
    this.#omitted = new Set();
    return activity;
  }
}

interface PollState {
  readonly since: number;
  requestedAt: number | undefined;
  confirmed: number | undefined;
}

/** The watching broker's polls. */
export class Poller {
  readonly #peers = new Map<Peer, PollState>();

  /** Polls the peers that have responded. Returns the node ids of the peers that have left. */
  poll(peers: readonly Peer[], rules: readonly WatchRule[], now: number): readonly number[] {
    const left = [...this.#peers.keys()].filter((peer) => !peers.includes(peer));
    for (const peer of left) this.#peers.delete(peer);
    for (const peer of peers) {
      const state = this.#peers.get(peer) ?? { since: now, requestedAt: undefined, confirmed: undefined };
      this.#peers.set(peer, state);
      const { requestedAt, confirmed } = state;
      if (requestedAt !== undefined && now - requestedAt < (confirmed === requestedAt ? 1 : POLL_TIMEOUT)) continue;
      state.requestedAt = now;
      sendPoll(peer, { kind: 'request', at: now, confirmed, rules });
    }
    return left.map(({ node }) => node);
  }

  onResponse(peer: Peer, { at }: PollResponse): void {
    const state = this.#peers.get(peer);
    if (state !== undefined) state.confirmed = at;
  }

  /** Returns the time before which the messages of all peers are known. */
  knownUntil(now: number): number {
    return Math.min(now, ...Array.from(this.#peers.values(), ({ confirmed, since }) => confirmed ?? since - 2));
  }

  waitingFor(now: number): SilenceReport['waitingFor'] {
    return [...this.#peers]
      .filter(([, { confirmed, since }]) => now - (confirmed ?? since) > 2 * POLL_TIMEOUT)
      .map(([{ node, isHeard }, { confirmed }]) => ({
        node,
        reason: isHeard && confirmed === undefined ? 'too old' : 'unreachable',
      }));
  }
}
