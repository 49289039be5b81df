// The sending side of a session migration: hands a session to the peer that its client has connected to.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { HandoverOutcome } from '../../cluster/session-takeover.js';
import type { TransferredSession } from '../../cluster/session-transfer-format.js';
import type { MessagePipeline } from '../../pipeline/message-pipeline-wiring.js';
import { MqttError } from '../../protocol/errors.js';
import type { Session } from '../../session/session.js';
import { isFenced } from '../../session/session-record-writer.js';
import { stateOf } from '../unreleased-qos2.js';
import { waitUntil } from './log-end-catch-up.js';

/**
 * How far to advance the session epoch after a failed handover, so that it exceeds the epochs that the requester may
 * have used. A requester that runs an older version uses up to two: one when the session arrives, and one for the
 * connection.
 */
const RECEIVER_EPOCHS = 3;

interface HandoverDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly messages: MessagePipeline;
}

/** A peer's request for a session. */
interface Handover {
  readonly hand: (session: TransferredSession) => Promise<HandoverOutcome>;
  /** The epoch of the requesting broker. */
  readonly asker: number;
  /** Returns an epoch above all session epochs known to this broker. */
  readonly above: () => number;
}

/**
 * Hands the session to the requesting broker and returns who owns it afterwards. Never rejects.
 *
 *   - `gone`: a peer, not necessarily the requester.
 *   - `here`: this broker, because the session was never sent.
 *   - `kept`: this broker, because it rewrote the record. A late claim by the requester fails.
 */
export async function handOverSession(
  session: Session,
  { hand, asker, above }: Handover,
  deps: HandoverDeps,
): Promise<'taken' | 'gone' | 'here' | 'kept' | 'unknown'> {
  const { logger } = deps;
  const { clientId, writer } = session;
  let packed: TransferredSession;
  try {
    packed = await pack(session, deps);
  } catch (error) {
    logHandoverFailure(logger, clientId, error);
    return isFenced(error) ? 'gone' : 'here';
  }
  const { is, epoch } = await hand(packed);
  if (is === 'taken') return 'taken';
  session.epoch = Math.max(session.epoch + RECEIVER_EPOCHS, above());
  // it may have written the record first
  if (is === 'returned') writer.doubt({ broker: asker, epoch: epoch ?? Number.MAX_VALUE });
  try {
    await writer.save();
    return 'kept';
  } catch (error) {
    if (isFenced(error)) return 'gone';
    const why = { clientId, error: errorMessage(error) };
    logger.warn(why, 'the owner of a session that a peer requested is not known yet');
    return 'unknown';
  }
}

/** Logs a failed handover. The peer gets no response and refuses its client. */
export function logHandoverFailure(logger: Logger, clientId: string, error: unknown): void {
  logger.warn({ clientId, error: errorMessage(error) }, 'a session could not be handed over to a peer');
}

/**
 * Collects the state that a peer needs to resume an offline session. Errors: SESSION_ELSEWHERE, SESSION_FENCED,
 * MetaError.
 */
export async function pack(
  session: Session,
  { clock, messages }: Omit<HandoverDeps, 'logger'>,
): Promise<TransferredSession> {
  const { durable, incoming, writer } = session;
  assert(durable, 'a migrating session must be persistent');
  assert(session.link === undefined, 'a migrating session must be disconnected');
  const isStoring = () =>
    Array.from(incoming.entries()).some(([, { kind }]) => kind === 'storing' || kind === 'releasing');
  await waitUntil(clock, () => !isStoring(), 'messages of the client are still being stored');
  await waitUntil(clock, () => !durable.holdsReplays, 'the session log does not have all messages for the client yet');
  await messages.replays.commit(session); // the peer reads the replay cursors from storage
  if (messages.hasAbandonedAppend())
    throw new MqttError(
      'SESSION_ELSEWHERE',
      'this broker is stopping, and only its log shows which messages are stored',
    );
  await writer.whenIdle();
  if (writer.revision === undefined) await writer.save(); // the peer needs a revision to replace
  messages.cursors.suspend(durable);
  return {
    record: session.record(),
    revision: writer.revision,
    subscriptions: Array.from(session.subscriptions.values(), ({ record }) =>
      messages.retainedOnSubscribe.recordForHandover(record),
    ),
    ends: messages.dispatched.ends(),
    unread: durable.unackedRanges(),
    sentBelow: durable.sentBelow(),
    handshakes: stateOf(session)?.kept ?? [],
    received: Array.from(incoming.entries()).flatMap(([packetId, packet]) =>
      packet.kind === 'received' && packet.reached !== 'some' ? [packetId] : [],
    ),
    contents: [...incoming.contents],
  };
}
