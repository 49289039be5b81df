import type { Session } from '../session/session.js';
import { isOver } from './session-lifecycle.js';

/** An anonymous session has no owner, so that its client can return with a password. */
export const isAnotherUser = (owner: string | undefined, username: string | undefined): boolean =>
  Boolean(owner) && owner !== username;

/** An ended session reserves nothing, even if its record could not be deleted yet. */
export function isReservedForAnother(session: Session | undefined, username: string | undefined): boolean {
  return session !== undefined && !isOver(session) && isAnotherUser(session.username, username);
}
