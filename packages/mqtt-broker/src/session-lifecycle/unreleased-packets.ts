// QoS 2 packets of durable sessions that were published and not released, as a start must know them: who sends one
// again must not have it published twice.
//
// A start finds most by reading the messages since the last snapshot of the session log, which carry their packet ids.
//
// - A packet whose message goes from storage before the next snapshot is in the session log before that.
// - Nothing is written of a packet behind the step that releases it: a start would take the next packet of this id for
//   it.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { inPortions } from '@robustmq/stdx/portioned-loop';
import type { StoredAt } from '../log/stored-at.js';
import type { IncomingPacket } from '../session/incoming-packets.js';
import type { Session } from '../session/session.js';
import type { SessionLog } from '../session/session-log.js';
import type { SessionState } from '../session/session-log-entry.js';

export interface UnreleasedPacketsDeps {
  readonly clock: Clock;
  readonly sessions: () => Iterable<Session>;
  readonly starts: readonly number[];
}

export class UnreleasedPackets {
  readonly #clock: Clock;
  readonly #log: SessionLog;
  readonly #sessions: () => Iterable<Session>;
  /** By message shard, an offset. The session log has all packets whose messages lie below it. */
  #keptBelow: readonly number[];

  /** `starts`: the first offset of each message shard. What lay below went when the session log had its packets. */
  constructor(log: SessionLog, { clock, sessions, starts }: UnreleasedPacketsDeps) {
    this.#clock = clock;
    this.#log = log;
    this.#sessions = sessions;
    this.#keptBelow = starts;
  }

  /** PUBREL came: `then` runs when that is kept, for a durable session. */
  release(session: Session, packetId: number, then: () => void): void {
    const { incoming, lifetime } = session;
    const packet = incoming.get(packetId);
    assert(packet !== undefined && packet.kind !== 'storing', 'a packet is released when PUBREC has answered it');
    const at = placeOf(packet) ?? releasedAt(packet);
    // A packet without a place was not stored, and a restart knows nothing of it anyway.
    if (at === undefined || lifetime === 'transient') {
      incoming.take(packetId);
      then();
      return;
    }
    incoming.set(packetId, { kind: 'releasing', at }); // nothing may be written of it behind the step that releases it
    // PUBREL may come twice, and then another packet of this id
    const isSame = () => releasedAt(incoming.get(packetId)) === at;
    const released = () => {
      if (isSame()) incoming.take(packetId);
      then();
    };
    const failed = () => {
      // the client is disconnected, and sends PUBREL again
      if (isSame()) incoming.set(packetId, { kind: 'received', at });
    };
    this.#log.note(session, { kind: 'released', packetId, at }, { then: released, failed });
  }

  /** Called when the client has another message of this packet id, and will not release this one. */
  forget(session: Session, packetId: number): void {
    const packet = session.incoming.get(packetId);
    if (packet?.kind === 'storing')
      packet.ack.onForgottenStored = (at) => this.#log.note(session, { kind: 'released', packetId, at });
    else this.release(session, packetId, () => {});
    session.incoming.take(packetId);
  }

  /**
   * The message of the packet is about to go from its place: from now on the session log has it. Errors: when the
   * packet cannot be kept.
   */
  async keep(session: Session, packetId: number, { shard, offset }: StoredAt): Promise<void> {
    const at = session.lifetime === 'durable' ? placeOf(session.incoming.get(packetId)) : undefined;
    // else the id is another packet's by now
    if (at?.shard === shard && at.offset === offset) await this.#log.noteInbound(session, packetId, at);
  }

  /**
   * Notes packets in the session log whose messages are about to be trimmed. Returns by message shard below which
   * offsets the log has all packets: a full disk takes none, and messages have to go nevertheless.
   */
  async keepBelow(offsets: readonly number[]): Promise<readonly number[]> {
    const keptBelow = [...offsets];
    const notes: Promise<void>[] = [];
    await inPortions(this.#clock, this.#sessions(), (session) => {
      for (const [packetId, at] of unreleased(session)) {
        if (at.offset < (this.#keptBelow[at.shard] ?? 0)) continue;
        if (at.offset >= (offsets[at.shard] ?? 0)) continue;
        const stays = () => {
          keptBelow[at.shard] = Math.min(keptBelow[at.shard] ?? 0, at.offset);
        };
        notes.push(this.#log.noteInbound(session, packetId, at).catch(stays)); // the session log has said why
      }
    });
    await Promise.all(notes);
    this.#keptBelow = keptBelow;
    return keptBelow;
  }
}

/** The packets under way in a session, as a snapshot of the session log has them; undefined where there are none. */
export function stateOf(session: Session): SessionState | undefined {
  if (session.durable === undefined) return undefined;
  const kept = [...session.durable.kept()];
  const { contents } = session.incoming;
  for (const [packetId, at] of unreleased(session))
    kept.push({ kind: 'inbound', packetId, at, content: contents.get(packetId) });
  return kept.length === 0 ? undefined : { kind: 'state', clientId: session.clientId, epoch: session.epoch, kept };
}

/** Packets of the client that it has not released, and where their messages lie. */
export function* unreleased({ lifetime, incoming }: Session): Generator<readonly [packetId: number, at: StoredAt]> {
  if (lifetime === 'transient') return;
  for (const [packetId, packet] of incoming.entries()) {
    const at = placeOf(packet);
    if (at !== undefined) yield [packetId, at];
  }
}

/** Undefined while the message is not stored, and when PUBREL has come. */
function placeOf(packet: IncomingPacket | undefined): StoredAt | undefined {
  if (packet === undefined || packet.kind === 'releasing') return undefined;
  return packet.kind === 'storing' ? packet.ack.at : packet.at;
}

function releasedAt(packet: IncomingPacket | undefined): StoredAt | undefined {
  return packet?.kind === 'releasing' ? packet.at : undefined;
}
