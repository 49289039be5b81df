// Checks again what a client was allowed before: it may have lost the right since, and the check cannot wait for an
// answer.
//
//   - The access rules count, and the authorizer of the program where it answers at once. Where an answer takes time
//     the first one stands: a will fires when it is due, in the order of what else happens. The service over HTTP is
//     never asked again.
//   - An unknown answer is 'deny'. A throw decides nothing: a due message is published, as it was allowed when it was
//     accepted, and a subscription is 'undecided'.
//   - What waits for a client, or is sent again, is judged by the access rules alone. An authorizer is asked about
//     filters, and may know them by heart: a topic it has never heard of must not cost a message that was subscribed
//     to.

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
import { isBridge } from './bridge-names.js';
import { isThenable } from './foreign-code.js';

/** A publisher need not be connected when its message comes due: it has no address then, and speaks no version. */
const ABSENT = { peer: { address: '', port: 0, scope: 'remote' }, version: 5 } as const;

/** Checks again what was allowed before, because a client may have lost the right since. */
export interface CurrentRights {
  /** How often rights have changed: an answer that was given before the last time may be out of date. */
  readonly changes: number;
  /** Whether a will or a delayed message that comes due may be published. */
  mayPublish(who: Pick<ClientIdentity, 'clientId' | 'username' | 'due'>, message: Will): Verdict;
  /** Whether a client may keep a subscription; `topicFilter` is without its prefix. */
  maySubscribe(client: ClientIdentity, topicFilter: string, request: SubscriptionRequest): Decision;
  /** Whether a message that waits for a client, or is sent again, may still be sent. */
  mayRead(client: ClientIdentity, topicName: string): Verdict;
  /** Whether the client has a subscription of which it may read only a part: mayRead() decides for each message. */
  readsPart(client: ClientIdentity): boolean;
}

export class PolicyRights implements CurrentRights {
  readonly #acl: Acl;
  readonly #program: Authorizer | undefined;
  #authorizer: Authorizer;
  #changes = 0;

  constructor(acl: Acl, program: Authorizer | undefined) {
    const ruled = both(reservedTopicsAuthorizer, acl);
    this.#acl = acl;
    this.#program = program;
    this.#authorizer = program === undefined ? ruled : both(ruled, program);
  }

  /** Adds an authorizer that is asked last. */
  add(authorizer: Authorizer): void {
    this.#authorizer = both(this.#authorizer, authorizer);
  }

  /** The rights that clients would have under other rules. */
  under(acl: Acl): PolicyRights {
    return new PolicyRights(acl, this.#program);
  }

  /** The reason where the access rules deny a request. */
  whyDenied(client: ClientIdentity, action: 'publish' | 'subscribe', topic: string): string | undefined {
    return this.#acl.whyDenied(client, action, topic);
  }

  publishedBy(client: ClientIdentity): Iterable<string> {
    return this.#acl.publishedBy(client);
  }

  get changes(): number {
    return this.#changes;
  }

  /** Rights have changed. Who calls it has the engine ask again for the subscriptions that are held. */
  changed(): void {
    this.#changes++;
  }

  mayPublish(who: Pick<ClientIdentity, 'clientId' | 'username' | 'due'>, message: Will): Verdict {
    const packet = { ...message, dup: false, packetId: 0 };
    const ask = () => this.#authorizerFor(who).mayPublish({ ...ABSENT, ...who }, message.topicName, packet);
    return atOnce(ask) === 'deny' ? 'deny' : 'allow';
  }

  maySubscribe(client: ClientIdentity, topicFilter: string, request: SubscriptionRequest): Decision {
    return atOnce(() => this.#authorizerFor(client).maySubscribe(client, topicFilter, request));
  }

  /** Access rules of the operator are for clients: one of them would stop a bridge. */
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

function atOnce(question: () => unknown): Decision {
  try {
    const answer = question();
    if (!isThenable(answer)) return answer === 'allow' ? answer : 'deny';
    answer.then(undefined, () => {}); // it comes too late either way
    return 'allow'; // the answer of the first time stands
  } catch {
    return 'undecided';
  }
}
