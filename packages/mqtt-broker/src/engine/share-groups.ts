import type { ShareBacklog } from '../publish/share-backlog.js';
import type { SharedSubscription } from '../routing/shared-group.js';
import type { Session } from '../session/session.js';

export interface GroupName {
  readonly group: string;
  readonly filter: string;
}

/** The members of share groups on this broker come and go: what that means for the places of the groups in the log. */
export interface ShareGroups {
  /**
   * The index has the subscription. `known`: the session had it before this broker had the session. Resolves when the
   * group's place is kept. Errors: StorageError.
   */
  came(name: GroupName, subscription: SharedSubscription<Session>, age: 'new' | 'known'): Promise<void>;
  /** SUBACK is on its way: what waits for the group may go to the member. */
  joined(name: GroupName): void;
  /** The index has the subscription no more. */
  left(name: GroupName, session: Session): void;
  /** Gives all groups their places when all sessions of this start are back. Errors: StorageError, MetaError. */
  restore(onProgress?: (text: string) => void): Promise<void>;
  /** Groups that have a place in the log. */
  owners(): Iterable<ShareBacklog>;
  /** Deletes places that groups need no more. */
  review(): void;
}
