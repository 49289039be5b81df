// Deduplicates messages that a peer republishes on behalf of a failed broker: delayed messages, wills and retransmitted
// QoS 2 packets. The peer cannot tell which brokers have already received such a message. The message therefore carries
// its storage producer id or its log position, and each broker drops the ids that it has seen.

import { assert } from '@robustmq/stdx/assert';
import { MqttError } from '../protocol/errors.js';
import type { StoredAt } from '../storage/log/message-position.js';

/**
 * Number of ids to remember. It covers the QoS 2 traffic of 10,000 clients during a failover, which takes at least 10
 * s.
 */
const KNOWN = 100_000;

export class MessageDeduplicator {
  /** Two generations of recent ids. The older generation is dropped as a whole. */
  #known = new Set<string>();
  #older = new Set<string>();

  /** Records the id. Returns whether it is new. */
  addIfNew(producerId: string): boolean {
    if (this.#known.has(producerId) || this.#older.has(producerId)) return false;
    if (this.#known.size === KNOWN) {
      this.#older = this.#known;
      this.#known = new Set();
    }
    this.#known.add(producerId);
    assert(this.#known.size <= KNOWN, 'the deduplication set must stay bounded');
    return true;
  }
}

/** Returns the id of a stored message that has no producer id. */
export function idOfPosition({ shard, offset }: StoredAt): string {
  return `${shard}/${offset}`;
}

export function encodeOnce(producerId: string, stored: Buffer): Buffer {
  const id = Buffer.from(producerId);
  const length = Buffer.allocUnsafe(2);
  length.writeUInt16BE(id.length);
  return Buffer.concat([length, id, stored]);
}

/** Splits off the producer id. `stored` is a view of `content`. Errors: PROTOCOL_ERROR. */
export function decodeOnce(content: Buffer): { readonly producerId: string; readonly stored: Buffer } {
  const end = 2 + (content.length < 2 ? 0 : content.readUInt16BE(0));
  if (content.length <= end) throw new MqttError('PROTOCOL_ERROR', 'a peer sent a truncated message');
  return { producerId: content.toString('utf8', 2, end), stored: content.subarray(end) };
}
