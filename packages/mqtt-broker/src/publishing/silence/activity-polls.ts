// In a cluster, one broker watches all topics. It polls each peer every second for the topics that were published
// there, and raises an alarm only for a time that all responses cover.
//
// Requests and responses are JSON in an unnumbered frame. A peer reports a topic until
// a request confirms the round that included it, so a lost frame loses nothing.

import { encodeFrame, FrameType } from '../../cluster/inter-broker-wire-format.js';
import type { PeerConnection } from '../../cluster/peer-connection.js';
import { LEARNED } from './topic-history.js';
import { TOPICS_MAX } from './topic-table.js';
import type { WatchRule } from './watch-rules.js';

export type Peer = Pick<PeerConnection, 'node' | 'epoch' | 'isHeard' | 'sendVolatile'>;

/** A published topic, and whether its client had just connected. */
export type Activity = readonly [topic: string, client: string, isAtStart?: boolean];

/** `at` is the time of the request on the watching broker. */
export type Poll =
  | { readonly kind: 'request'; readonly at: number; readonly confirmed: number; readonly rules: readonly WatchRule[] }
  | ({ readonly kind: 'response'; readonly at: number } & ReturnType<ActivityBuffer['collect']>);

export function sendPoll(peer: Peer, poll: Poll): void {
  peer.sendVolatile(encodeFrame(FrameType.activity, Buffer.from(JSON.stringify(poll))));
}

/** The topics published on this broker that the watching broker has not confirmed yet. */
export class ActivityBuffer {
  readonly #topics = new Map<string, { readonly activity: Activity; readonly round: number }>();
  /** Clients with topics that did not fit, and the round of the last one. */
  readonly #omitted = new Map<string, number>();
  #round = 1;

  add(activity: Activity, limit: number): void {
    const [topic, client] = activity;
    // Room for this round and the unconfirmed one. Configured topics have more, so that others cannot displace them.
    const capacity = (limit === LEARNED ? 2 : 3) * TOPICS_MAX;
    const round = this.#round;
    if (this.#topics.size < capacity || this.#topics.has(topic)) this.#topics.set(topic, { activity, round });
    else if (this.#omitted.size < 5 * TOPICS_MAX) this.#omitted.set(client, round);
  }

  /** Drops the rounds up to `confirmed`, and returns the rest. */
  collect(confirmed: number) {
    for (const [topic, { round }] of this.#topics) if (round <= confirmed) this.#topics.delete(topic);
    for (const [client, round] of this.#omitted) if (round <= confirmed) this.#omitted.delete(client);
    const topics = Array.from(this.#topics.values(), ({ activity }) => activity);
    return { round: this.#round++, topics, omitted: [...this.#omitted.keys()] };
  }
}
