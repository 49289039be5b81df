// Tracks which broker has each client without a session record: a clean session without a will. A broker that hangs may
// still hold unacknowledged messages of such a client, and store them when it resumes. The client therefore connects to
// another broker only when that one has replied or is evicted, and its stored messages wait until that one is fenced.
//
//   clients    u8 1 if the clients have arrived or 0 if they have left, then a u48 key for each
//
// Invariants:
//   - An arrival is sent before the session query of its CONNECT. A peer that has replied therefore knows the client.
//   - A client leaves only when its connection has closed and its writes have settled.
//   - The clients of a broker that has left the broker list are kept until it is fenced.

import { createHash } from 'node:crypto';
import { assert } from '@robustmq/stdx/assert';
import { ChurnMap, ChurnSet } from '@robustmq/stdx/churn-map';
import type { Clock } from '@robustmq/stdx/clock';
import { FrameType } from './inter-broker-wire-format.js';
import type { PeerConnection } from './peer-connection.js';

/**
 * How long a client may be held back because of its writes on another broker. Storage may be unreachable from that broker
 * only, and that must not lock a client out. The manual promises 60 s, which leaves a second for the last refusal to
 * arrive.
 */
export const REFUSING_MS_MAX = 59_000;
/** A key is a digest of the client id, which may have 64 KiB. A collision only makes a client wait. */
const KEY_BYTES = 6;
const FRAME_KEYS_MAX = 8_192;
const CHANGE = { left: 0, arrived: 1 } as const;

type Peer = Pick<PeerConnection, 'epoch' | 'isRefused' | 'lastHeard' | 'send'>;

interface UnrecordedClientsDeps {
  readonly clock: Clock;
  readonly isListed: (epoch: number) => boolean;
  /** Returns whether the broker instance is running, or is not yet fenced. */
  readonly mayAct: (epoch: number) => boolean;
}

export class UnrecordedClients {
  readonly #deps: UnrecordedClientsDeps;
  /** The number of local CONNECTs and connections, by key. A key stays until the peers are told that it has left. */
  readonly #local = new ChurnMap<number, number>();
  /** The keys whose count has reached 0 since the last flush(). */
  #leaving: number[] = [];
  /** The peers that understand the frame, each with its clients. */
  readonly #peers = new Map<Peer, ChurnSet<number>>();
  /** The evicted brokers for whose fence a client waits. */
  readonly #awaited = new Map<Peer, { readonly fenced: Promise<void>; readonly resolve: () => void }>();

  constructor(deps: UnrecordedClientsDeps) {
    this.#deps = deps;
  }

  /** Counts a local CONNECT or connection. Returns the key for remove(). */
  add(clientId: string): number {
    const key = keyOf(clientId);
    const count = this.#local.get(key);
    this.#local.set(key, (count ?? 0) + 1);
    if (count === undefined) send(this.#peers.keys(), CHANGE.arrived, [key]);
    return key;
  }

  remove(key: number): void {
    const count = this.#local.get(key) ?? 0;
    assert(count > 0, 'a client must be removed only once');
    this.#local.set(key, count - 1);
    if (count === 1) this.#leaving.push(key);
  }

  /** Tells the peers which clients have left, and forgets fenced brokers. To be called periodically. */
  flush(): void {
    for (const peer of this.#peers.keys()) if (!this.#deps.mayAct(peer.epoch)) this.#peers.delete(peer);
    for (const [peer, { resolve }] of this.#awaited) if (!this.#mayStore(peer) && this.#awaited.delete(peer)) resolve();
    const left = this.#leaving.filter((key) => this.#local.get(key) === 0 && this.#local.delete(key));
    this.#leaving = [];
    send(this.#peers.keys(), CHANGE.left, left);
  }

  onPeerJoined(peer: Peer): void {
    this.#peers.set(peer, new ChurnSet());
    send([peer], CHANGE.arrived, [...this.#local.keys()]);
  }

  /** Errors: RangeError. */
  onFrame(content: Buffer, from: Peer): void {
    const keys = this.#peers.get(from);
    for (let at = 1; at < content.length; at += KEY_BYTES) {
      const key = content.readUIntBE(at, KEY_BYTES);
      if (content[0] === CHANGE.arrived) keys?.add(key);
      else keys?.delete(key);
    }
  }

  /** Returns the epochs of the other listed brokers that may still store a message of the client. */
  holdersOf(clientId: string): number[] {
    return this.#holders(clientId, ({ epoch }) => this.#deps.isListed(epoch)).map(({ epoch }) => epoch);
  }

  /** Resolves when no evicted broker can still store a message of the client. Returns undefined if none can. */
  whenFenced(clientId: string): Promise<unknown> | undefined {
    const evicted = this.#holders(clientId, ({ epoch }) => !this.#deps.isListed(epoch));
    return evicted.length === 0 ? undefined : Promise.all(evicted.map((peer) => this.#fenceOf(peer)));
  }

  #fenceOf(peer: Peer): Promise<void> {
    const known = this.#awaited.get(peer);
    if (known !== undefined) return known.fenced;
    let resolve = () => {};
    const fenced = new Promise<void>((settle) => {
      resolve = settle;
    });
    this.#awaited.set(peer, { fenced, resolve });
    return fenced;
  }

  #holders(clientId: string, isWanted: (peer: Peer) => boolean): Peer[] {
    const holders: Peer[] = [];
    let key: number | undefined;
    for (const [peer, keys] of this.#peers) {
      if (keys.size === 0 || !isWanted(peer)) continue;
      key ??= keyOf(clientId);
      if (keys.has(key) && this.#mayStore(peer)) holders.push(peer);
    }
    return holders;
  }

  /** A broker whose process has ended stores nothing more. */
  #mayStore({ epoch, isRefused, lastHeard }: Peer): boolean {
    const { clock, mayAct } = this.#deps;
    return !isRefused && clock.now() - lastHeard.nowMs < REFUSING_MS_MAX && mayAct(epoch);
  }
}

const keyOf = (clientId: string): number => createHash('sha256').update(clientId).digest().readUIntBE(0, KEY_BYTES);

function send(peers: Iterable<Peer>, change: number, keys: readonly number[]): void {
  for (const peer of peers)
    for (let from = 0; from < keys.length; from += FRAME_KEYS_MAX) {
      const part = keys.slice(from, from + FRAME_KEYS_MAX);
      const content = Buffer.allocUnsafe(1 + part.length * KEY_BYTES);
      content[0] = change;
      for (const [index, key] of part.entries()) content.writeUIntBE(key, 1 + index * KEY_BYTES, KEY_BYTES);
      peer.send(FrameType.clients, content);
    }
}
