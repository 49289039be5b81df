// Persists the inbound QoS 2 packets of persistent sessions that are waiting for PUBREL, so that a retransmission after
// a restart is not published twice.
//
// Recovery finds most of them in the messages stored since the last session log snapshot, which carry their packet ids.
//
//   - If a message is deleted before the next snapshot, its packet is first written to the session log.
//   - No entry for a packet is written after its release entry. Otherwise recovery would treat the next packet with
//     that id as a duplicate.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { PublishPacket } from '../../protocol/packets.js';
import type { IncomingPacket } from '../../sessions/state/incoming-packets.js';
import type { Qos2SessionLog } from '../../sessions/state/qos2-session-log.js';
import type { Session } from '../../sessions/state/session.js';
import type { SessionState } from '../../sessions/state/session-log-entry.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { spansGap } from '../../storage/log/offset-gaps.js';

export interface UnreleasedPacketsDeps {
  readonly clock: Clock;
  readonly sessions: () => Iterable<Session>;
  readonly starts: readonly number[];
  /** Returns the log end of a message shard or of the delayed messages. */
  readonly endOf: (shard: number) => number | undefined;
}

export class UnreleasedPackets {
  readonly #clock: Clock;
  readonly #log: Qos2SessionLog;
  readonly #sessions: () => Iterable<Session>;
  readonly #endOf: UnreleasedPacketsDeps['endOf'];
  /** For each message shard, the offset below which all unreleased packets are in the session log. */
  #loggedBelow: readonly number[];

  /**
   * `starts` are the log start offsets of the message shards. Packets below them were logged before their messages were
   * trimmed.
   */
  constructor(log: Qos2SessionLog, { clock, sessions, starts, endOf }: UnreleasedPacketsDeps) {
    this.#clock = clock;
    this.#log = log;
    this.#sessions = sessions;
    this.#endOf = endOf;
    this.#loggedBelow = starts;
  }

  /** Handles PUBREL. For a persistent session, `then` runs once the release is stored. */
  release(session: Session, packetId: number, then: () => void): void {
    const { incoming, lifetime } = session;
    const packet = incoming.get(packetId);
    assert(packet !== undefined && packet.kind !== 'storing', 'PUBREL requires an earlier PUBREC');
    const at = positionOf(packet) ?? releasedAt(packet);
    // A packet without a position was never stored, so recovery cannot find it.
    if (at === undefined || lifetime === 'transient') {
      incoming.take(packetId);
      then();
      return;
    }
    incoming.set(packetId, { kind: 'releasing', at }); // prevents entries after the release entry
    // PUBREL may arrive twice, and another packet may then reuse the id.
    const isSame = () => releasedAt(incoming.get(packetId)) === at;
    const released = () => {
      if (isSame()) incoming.take(packetId);
      then();
    };
    const failed = () => {
      // The client is disconnected and will resend PUBREL.
      if (isSame()) incoming.set(packetId, { kind: 'received', at });
    };
    this.#log.appendStep(session, { kind: 'released', packetId, at }, { then: released, failed });
  }

  /** Frees the packet id if the client has reused it for another message, and so will never release the old one. */
  forgetIfReused(session: Session, publish: PublishPacket, content: number): void {
    const { packetId } = publish;
    const packet = session.incoming.get(packetId);
    if (packet === undefined) return;
    const old = positionOf(packet);
    const predatesRestore = old !== undefined && spansGap(old.offset, this.#endOf(old.shard) ?? 0);
    if (!session.incoming.isForgotten(publish, content, predatesRestore)) return;
    if (packet.kind === 'storing')
      packet.ack.onForgottenStored = (at) => this.#log.appendStep(session, { kind: 'released', packetId, at });
    else this.release(session, packetId, () => {});
    session.incoming.take(packetId);
  }

  /** Writes a packet to the session log because its message is about to be deleted. Rejects if the write fails. */
  async persist(session: Session, packetId: number, { shard, offset }: StoredAt): Promise<void> {
    const at = session.lifetime === 'durable' ? positionOf(session.incoming.get(packetId)) : undefined;
    // If the position differs, the packet id has been reused.
    if (at?.shard === shard && at.offset === offset) await this.#log.appendInbound(session, packetId, at);
  }

  /**
   * Records packets in the session log if their messages are about to be trimmed. Returns, for each message shard, the
   * offset below which all packets are recorded. A failed write lowers that offset but causes no error, because
   * trimming must also work on a full disk.
   */
  async persistBelow(offsets: readonly number[]): Promise<readonly number[]> {
    const loggedBelow = [...offsets];
    const writes: Promise<void>[] = [];
    await forEachTimeSliced(this.#clock, this.#sessions(), (session) => {
      for (const [packetId, at] of unreleased(session)) {
        if (at.offset < (this.#loggedBelow[at.shard] ?? 0)) continue;
        if (at.offset >= (offsets[at.shard] ?? 0)) continue;
        const stays = () => {
          loggedBelow[at.shard] = Math.min(loggedBelow[at.shard] ?? 0, at.offset);
        };
        writes.push(this.#log.appendInbound(session, packetId, at).catch(stays)); // the session log reports the error
      }
    });
    await Promise.all(writes);
    this.#loggedBelow = loggedBelow;
    return loggedBelow;
  }
}

/** Returns a session's in-flight packets as a session log snapshot entry, or undefined if there are none. */
export function stateOf(session: Session): SessionState | undefined {
  if (session.durable === undefined) return undefined;
  const kept = [...session.durable.qos2Snapshot(), ...(session.replayed?.snapshot() ?? [])];
  const { contents } = session.incoming;
  for (const [packetId, at] of unreleased(session))
    kept.push({ kind: 'inbound', packetId, at, content: contents.get(packetId) });
  return kept.length === 0 ? undefined : { kind: 'state', clientId: session.clientId, epoch: session.epoch, kept };
}

/** Yields the inbound packets that are waiting for PUBREL, with the positions of their messages. */
export function* unreleased({ lifetime, incoming }: Session): Generator<readonly [packetId: number, at: StoredAt]> {
  if (lifetime === 'transient') return;
  for (const [packetId, packet] of incoming.entries()) {
    const at = positionOf(packet);
    if (at !== undefined) yield [packetId, at];
  }
}

/** Returns the position of the packet's message, or undefined before it is stored and after PUBREL. */
function positionOf(packet: IncomingPacket | undefined): StoredAt | undefined {
  if (packet === undefined || packet.kind === 'releasing') return undefined;
  return packet.kind === 'storing' ? packet.ack.at : packet.at;
}

function releasedAt(packet: IncomingPacket | undefined): StoredAt | undefined {
  return packet?.kind === 'releasing' ? packet.at : undefined;
}
