// A session goes to another broker, where its client is; or it does not get there.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { MovedSession } from '../../cluster/moved-session.js';
import type { GivenOutcome } from '../../cluster/session-questions.js';
import type { EngineMessages } from '../../pipeline/message-pipeline.js';
import { MqttError } from '../../protocol/errors.js';
import { isFenced } from '../../session/record-writer.js';
import type { Session } from '../../session/session.js';
import { stateOf } from '../unreleased-packets.js';
import { waitUntil } from './catch-up.js';

/**
 * More epochs than an earlier version gives to a session that it takes and then lets go: one as the session comes, one
 * for its connection.
 */
const EPOCHS_OF_A_TAKER = 3;

interface GiveAwayDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly messages: EngineMessages;
}

/** A session that another broker asks for. */
interface Giving {
  readonly hand: (session: MovedSession) => Promise<GivenOutcome>;
  /** The epoch of the other broker. */
  readonly asker: number;
  /** An epoch above those of all sessions that this broker has heard of. */
  readonly above: () => number;
}

/**
 * Gives the session to the broker that asked, and returns which broker has it then. `gone`: another broker, and perhaps
 * not the one that asked. `here`: no other broker was given it. `kept`: the broker that can write the record has it, so
 * a late claim of the other one fails. Never rejects.
 */
export async function giveAway(
  session: Session,
  { hand, asker, above }: Giving,
  deps: GiveAwayDeps,
): Promise<'taken' | 'gone' | 'here' | 'kept' | 'unknown'> {
  const { logger } = deps;
  const { clientId, writer } = session;
  let packed: MovedSession;
  try {
    packed = await pack(session, deps);
  } catch (error) {
    sayNotGiven(logger, clientId, error);
    return isFenced(error) ? 'gone' : 'here';
  }
  const { is, epoch } = await hand(packed);
  if (is === 'taken') return 'taken';
  session.epoch = Math.max(session.epoch + EPOCHS_OF_A_TAKER, above());
  if (is === 'returned') writer.doubt({ broker: asker, epoch: epoch ?? Number.MAX_VALUE }); // it may have written, and let go
  try {
    await writer.save();
    return 'kept';
  } catch (error) {
    if (isFenced(error)) return 'gone';
    const why = { clientId, error: errorMessage(error) };
    logger.warn(why, 'it is not known yet who has a session that another broker asked for');
    return 'unknown';
  }
}

/** Logs that a session could not be given. The other broker gets no answer, and refuses its client. */
export function sayNotGiven(logger: Logger, clientId: string, error: unknown): void {
  logger.warn({ clientId, error: errorMessage(error) }, 'a session could not be given to another broker');
}

/**
 * Collects all that another broker needs to go on with a session that is away. Errors: SESSION_ELSEWHERE,
 * SESSION_FENCED, MetaError.
 */
export async function pack(session: Session, { clock, messages }: Omit<GiveAwayDeps, 'logger'>): Promise<MovedSession> {
  const { durable, incoming, writer } = session;
  assert(durable, 'a session that goes on elsewhere outlives its connection');
  assert(session.link === undefined, 'a session goes on elsewhere when its client has left');
  const isStoring = () =>
    Array.from(incoming.entries()).some(([, { kind }]) => kind === 'storing' || kind === 'releasing');
  await waitUntil(clock, () => !isStoring(), 'messages of the client are still on their way to storage');
  await waitUntil(clock, () => !durable.holdsReplays, 'the session log does not have all messages for the client yet');
  await messages.replays.commit(session); // the other broker finds their places in storage
  if (messages.hasGivenUp())
    throw new MqttError('SESSION_ELSEWHERE', 'this broker ends, and only its log tells which messages are stored');
  await writer.quiet();
  if (writer.revision === undefined) await writer.save(); // the other broker writes in its place
  messages.cursors.lend(durable);
  return {
    record: session.record(),
    revision: writer.revision,
    subscriptions: Array.from(session.subscriptions.values(), ({ record }) =>
      messages.retainedOnSubscribe.recordToGive(record),
    ),
    ends: messages.handedOut.ends(),
    unread: durable.left(),
    sentBelow: durable.sentBelow(),
    handshakes: stateOf(session)?.kept ?? [],
    received: Array.from(incoming.entries()).flatMap(([packetId, packet]) =>
      packet.kind === 'received' && packet.reached !== 'some' ? [packetId] : [],
    ),
    contents: [...incoming.contents],
  };
}
