// Decides who may use a client id if sessions are reserved for their users (`sessionTakeover: 'same-user'`).

import type { ClientIdentity, Decision } from '../../access/authorizer.js';
import type { CurrentPermissions } from '../../access/policy-permissions.js';
import { readsAllOf } from '../../access/read-scope.js';
import type { HeldSubscription } from '../../cluster/session-takeover.js';
import type { Session } from '../../sessions/state/session.js';
import { isOver } from './session-lifecycle.js';

/** Bounds the concurrent calls of an authorizer. */
const CHECK_BATCH = 256;

export class SessionOwners {
  readonly #permissions: CurrentPermissions;
  readonly #assignedUsers = new Map<string, string[]>();

  /** `clientIds` has the assigned client id of a user. */
  constructor(permissions: CurrentPermissions, clientIds: Readonly<Record<string, string>> = {}) {
    this.#permissions = permissions;
    for (const [username, clientId] of Object.entries(clientIds))
      this.#assignedUsers.set(clientId, [...(this.#assignedUsers.get(clientId) ?? []), username]);
  }

  /** `owner` is the user of the client id's session. A user that took an id of another does not own it. */
  isForbidden(clientId: string, owner: string | undefined, username: string | undefined): boolean {
    const assigned = this.#assignedUsers.get(clientId);
    const mayOwn = (user: string): boolean => assigned?.includes(user) ?? true;
    if (username && !mayOwn(username)) return true;
    return owner ? owner !== username && mayOwn(owner) : false;
  }

  /**
   * Returns the subscriptions of an anonymous session that mayAdopt() must check. There are none for the user to whom
   * the id is assigned, whom an anonymous client could otherwise lock out.
   */
  subscriptionsToAdopt(session: Session | undefined, username: string | undefined): readonly HeldSubscription[] {
    if (session === undefined || isOver(session) || session.username || !username) return [];
    if (this.#assignedUsers.has(session.clientId)) return [];
    return Array.from(session.subscriptions.values(), ({ target, record }) => {
      const { topicFilter, qos, noLocal, retainAsPublished, retainHandling } = record;
      return { filter: target.filter, topicFilter, qos, noLocal, retainAsPublished, retainHandling };
    });
  }

  /** Decides whether a client may receive everything that these subscriptions give an anonymous client. */
  async mayAdopt(client: ClientIdentity, subscriptions: readonly HeldSubscription[]): Promise<Decision> {
    const permissions = this.#permissions;
    const { local = permissions.maySubscribe.bind(permissions), http } = permissions.checks ?? {};
    for (const check of http ? [local, http] : [local])
      for (let from = 0; from < subscriptions.length; from += CHECK_BATCH) {
        const batch = subscriptions.slice(from, from + CHECK_BATCH);
        const decisions = await Promise.all(batch.map(({ filter, ...request }) => check(client, filter, request)));
        const refusal = decisions.find((decision) => decision !== 'allow');
        if (refusal !== undefined) return refusal;
      }
    // A subscription is granted even if only a part of it is readable.
    const { acl } = permissions;
    if (acl === undefined || !permissions.readsPart(client)) return 'allow';
    const { clientId, username, loginPermissions } = client;
    const keepsAll = subscriptions.every(({ filter }) => {
      const anonymous = { clientId, topicFilters: [filter] };
      return readsAllOf(acl, { ...anonymous, username, loginPermissions }, anonymous);
    });
    return keepsAll ? 'allow' : 'deny';
  }
}

/** An ended session reserves nothing, even if its record could not be deleted yet. */
export const ownerOf = (session: Session | undefined): string | undefined =>
  session === undefined || isOver(session) ? undefined : session.username;
