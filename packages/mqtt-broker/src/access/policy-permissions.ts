// Rechecks permissions that were granted earlier and may since have been revoked. All rechecks are synchronous.
//
//   - The access rules always apply. The application's authorizer applies only if it returns synchronously, because a
//     will must be published on time and in order. If it returns a promise, the original verdict applies. The HTTP
//     authorizer is not called again.
//   - An invalid verdict is 'deny'. If the authorizer throws, a subscription is 'undecided'. A due message is still
//     published, because it was allowed when it was accepted.
//   - Queued and redelivered messages are checked against the access rules only. An authorizer approves filters and may
//     compare them literally, so it could wrongly deny a topic that matches an approved filter.

import type { SubscriptionRequest, Will } from '../protocol/packets.js';
import type { Acl } from './acl.js';
import {
  type Authorizer,
  both,
  bridgeAuthorizer,
  type ClientIdentity,
  type Decision,
  reservedTopicsAuthorizer,
  type Verdict,
} from './authorizer.js';
import { isBridge } from './bridge-client-id.js';
import { isThenable } from './safe-callbacks.js';

/** Placeholder address and protocol version for a client that may be offline when its permission is checked. */
export const OFFLINE_CLIENT = { peer: { address: '', port: 0, scope: 'remote' }, version: 5 } as const;

/** Rechecks permissions that may have been revoked since they were granted. */
export interface CurrentPermissions {
  /** The number of permission changes. A verdict from before the latest change may be stale. */
  readonly changes: number;
  /** Decides whether a will or delayed message that is now due may be published. */
  mayPublish(who: Pick<ClientIdentity, 'clientId' | 'username' | 'due'>, message: Will): Verdict;
  /** Decides whether a client may keep a subscription. `topicFilter` excludes the prefix. */
  maySubscribe(client: ClientIdentity, topicFilter: string, request: SubscriptionRequest): Decision;
  /** Decides whether a queued or redelivered message may still be sent. */
  mayRead(client: ClientIdentity, topicName: string): Verdict;
  /** Returns whether the client has a partly readable subscription. If so, mayRead() must check each message. */
  readsPart(client: ClientIdentity): boolean;
}

export class PolicyPermissions implements CurrentPermissions {
  readonly #acl: Acl;
  readonly #application: Authorizer | undefined;
  #authorizer: Authorizer;
  #changes = 0;

  constructor(acl: Acl, application: Authorizer | undefined) {
    const ruled = both(reservedTopicsAuthorizer, acl);
    this.#acl = acl;
    this.#application = application;
    this.#authorizer = application === undefined ? ruled : both(ruled, application);
  }

  /** Appends an authorizer to the chain. */
  add(authorizer: Authorizer): void {
    this.#authorizer = both(this.#authorizer, authorizer);
  }

  /** Returns the permissions that clients would have under another ACL. */
  under(acl: Acl): PolicyPermissions {
    return new PolicyPermissions(acl, this.#application);
  }

  /** Returns the reason if the access rules deny the request. */
  whyDenied(client: ClientIdentity, action: 'publish' | 'subscribe', topic: string): string | undefined {
    return this.#acl.whyDenied(client, action, topic);
  }

  publishedBy(client: ClientIdentity): Iterable<string> {
    return this.#acl.publishedBy(client);
  }

  get changes(): number {
    return this.#changes;
  }

  /** Records a permission change. The caller must make the engine recheck existing subscriptions. */
  changed(): void {
    this.#changes++;
  }

  mayPublish(who: Pick<ClientIdentity, 'clientId' | 'username' | 'due'>, message: Will): Verdict {
    const packet = { ...message, dup: false, packetId: 0 };
    const ask = () => this.#authorizerFor(who).mayPublish({ ...OFFLINE_CLIENT, ...who }, message.topicName, packet);
    return synchronously(ask) === 'deny' ? 'deny' : 'allow';
  }

  maySubscribe(client: ClientIdentity, topicFilter: string, request: SubscriptionRequest): Decision {
    return synchronously(() => this.#authorizerFor(client).maySubscribe(client, topicFilter, request));
  }

  /** Bridges bypass the operator's access rules, which are meant for clients and could block a bridge. */
  #authorizerFor({ clientId }: Pick<ClientIdentity, 'clientId'>): Authorizer {
    return isBridge(clientId) ? bridgeAuthorizer : this.#authorizer;
  }

  mayRead(client: ClientIdentity, topicName: string): Verdict {
    return isBridge(client.clientId) ? 'allow' : this.#acl.mayRead(client, topicName);
  }

  readsPart(client: ClientIdentity): boolean {
    return !isBridge(client.clientId) && this.#acl.readsPart(client);
  }
}

function synchronously(question: () => unknown): Decision {
  try {
    const answer = question();
    if (!isThenable(answer)) return answer === 'allow' ? answer : 'deny';
    answer.then(undefined, () => {}); // a late rejection is ignored
    return 'allow'; // the original verdict applies
  } catch {
    return 'undecided';
  }
}
