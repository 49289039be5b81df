// Helpers that decide what happens to a session when its client connects or disconnects.

import { errorMessage } from '@robustmq/stdx/coded-error';
import type { LimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { AttachRequest } from '../engine-api/engine-contract.js';
import type { Session } from '../session/session.js';
import type { SessionRecord } from '../session/session-record.js';
import { isFenced, isTransient } from '../session/session-record-writer.js';

/**
 * Writes the session record with its new epoch, which fences any previous owner. Returns undefined if the session needs
 * no record. Errors: those of SessionRecordWriter.save().
 */
export function saveIfStored(session: Session, isWanted: (() => boolean) | undefined): Promise<void> | undefined {
  const isWorthKeeping = session.lifetime === 'durable' || session.will !== undefined || session.hasRecord;
  return isWorthKeeping ? session.writer.save(isWanted) : undefined;
}

/** Returns the lifetime of a session created by this CONNECT. */
export function lifetimeOf({ sessionExpirySeconds }: AttachRequest): Session['lifetime'] {
  return sessionExpirySeconds > 0 ? 'durable' : 'transient';
}

/** Returns whether a record must be written before the client is admitted. */
export function needsRecord(request: AttachRequest): boolean {
  return lifetimeOf(request) === 'durable' || request.connect.will !== undefined;
}

/**
 * True if the session ends as soon as its will is published: no client is connected, and the session does not outlive
 * its connection.
 */
export function isOver({ link, lifetime, expirySeconds }: Session): boolean {
  return link === undefined && (lifetime === 'transient' || expirySeconds === 0);
}

/**
 * Returns whether the stored record is still sufficient for recovery after a reconnect, so that no write is needed.
 * Each connection has a new session epoch, but that epoch must be stored only if there is a will.
 */
export function isSame(
  before: SessionRecord | undefined,
  { username, expirySeconds, will, lateWills, rewind }: Session,
): boolean {
  if (rewind?.pending !== undefined) return false;
  const hasNoWill = will === undefined && lateWills === before?.lateWills;
  return hasNoWill && before?.username === username && before?.expirySeconds === expirySeconds;
}

/**
 * Deletes the session record. This must precede all other cleanup, because a peer that finds the record would resume
 * the session.
 */
export async function deleteRecord(session: Session, refusals: LimitedLog): Promise<'nothing' | 'metadata'> {
  if (session.lifetime === 'transient' || !session.hasRecord) return 'nothing';
  try {
    await session.writer.remove();
  } catch (error) {
    const fields = { clientId: session.clientId, error: errorMessage(error) };
    refusals.say(fields, 'the end of a session could not be recorded; retrying');
    // If fenced, a peer owns the session and SessionRegistry.fenced() releases it.
    if (isTransient(error) || isFenced(error)) return 'metadata';
  }
  return 'nothing';
}

/** The client that takes over a client id. */
export interface NewOwner {
  readonly clientId: string;
  readonly username: string | undefined;
  readonly address: string;
}
