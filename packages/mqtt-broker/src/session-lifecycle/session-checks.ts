// Decisions about a session when its client comes or goes.

import { errorMessage } from '@robustmq/stdx/coded-error';
import type { LimitedLog } from '@robustmq/stdx/limited-log';
import type { AttachRequest } from '../engine-api/engine-contract.js';
import { isFenced, isPassing } from '../session/record-writer.js';
import type { Session } from '../session/session.js';
import type { SessionRecord } from '../session/session-record.js';

/**
 * Writes the session's record with its new epoch: after that no other broker that had the session can write it.
 * Undefined when nothing is kept of the session. Errors: those of RecordWriter.save().
 */
export function saveIfKept(session: Session, isWanted: (() => boolean) | undefined): Promise<void> | undefined {
  const isWorthKeeping = session.lifetime === 'durable' || session.will !== undefined || session.hasRecord;
  return isWorthKeeping ? session.writer.save(isWanted) : undefined;
}

/** The lifetime of a session that begins with this CONNECT. */
export function lifetimeOf({ sessionExpirySeconds }: AttachRequest): Session['lifetime'] {
  return sessionExpirySeconds > 0 ? 'durable' : 'transient';
}

/** Whether a record is written before its client is let in. */
export function isToBeKept(request: AttachRequest): boolean {
  return lifetimeOf(request) === 'durable' || request.connect.will !== undefined;
}

/**
 * True if the session ends as soon as its will is published: no client is connected, and the session does not outlive
 * its connection.
 */
export function isOver({ link, lifetime, expirySeconds }: Session): boolean {
  return link === undefined && (lifetime === 'transient' || expirySeconds === 0);
}

/** Whether a start needs to know nothing new of it. Epochs count where there is a will. */
export function isSame(
  before: SessionRecord | undefined,
  { username, expirySeconds, will, lateWills }: Session,
): boolean {
  const hasNoWill = will === undefined && lateWills === before?.lateWills;
  return hasNoWill && before?.username === username && before?.expirySeconds === expirySeconds;
}

/**
 * Removes the record of a session before anything else of it: with the record another broker would go on with the
 * session.
 */
export async function forgetRecord(session: Session, refusals: LimitedLog): Promise<'nothing' | 'metadata'> {
  if (session.lifetime === 'transient' || !session.hasRecord) return 'nothing';
  try {
    await session.writer.remove();
  } catch (error) {
    const fields = { clientId: session.clientId, error: errorMessage(error) };
    refusals.say(fields, 'the end of a session could not be noted: trying again');
    // another broker has the session: then this one lets it go (SessionRegistry.fenced())
    if (isPassing(error) || isFenced(error)) return 'metadata';
  }
  return 'nothing';
}

/** The client that connects with the client id. */
export interface NewOwner {
  readonly clientId: string;
  readonly username: string | undefined;
  readonly address: string;
}
