// Determines the reason for a denial. Authorizers return no reason, so the rules are evaluated again. This happens only
// when a log line or a Reason String is actually written.

import type { Acl } from './acl.js';
import { type Authorizer, type ClientIdentity, reservedTopicsAuthorizer } from './authorizer.js';
import { withoutPrefix } from './fail-closed-authorizer.js';
import { claimedInLog } from './redact-username.js';

export interface DeniedRequest {
  readonly action: 'publish' | 'subscribe';
  /** The topic name, or the filter with its prefix. */
  readonly topic: string;
}

/** Why a handler has refused a request, or has failed. */
export interface Explanation {
  readonly why: string;
  /** `why` with the handler's own text, if that may quote a payload. */
  readonly unredacted?: string | undefined;
}

export class DenialCause {
  readonly #acl: Acl | undefined;
  readonly #reserved: Authorizer;
  /** The reasons that handlers have given, until the denial is reported. */
  readonly #explained = new WeakMap<ClientIdentity, Map<string, Explanation>>();

  constructor(acl: Acl | undefined, reserved: Authorizer = reservedTopicsAuthorizer) {
    this.#reserved = reserved;
    this.#acl = acl;
  }

  /** Records why a handler is denying a request. */
  explain(client: ClientIdentity, { action, topic }: DeniedRequest, why: Explanation): void {
    const reasons = this.#explained.get(client) ?? new Map<string, Explanation>();
    this.#explained.set(client, reasons.set(`${action} ${topic}`, why));
  }

  /** Returns and forgets the reason that a handler has given. */
  takeExplanation(client: ClientIdentity, { action, topic }: DeniedRequest): Explanation | undefined {
    const reasons = this.#explained.get(client);
    const why = reasons?.get(`${action} ${topic}`);
    reasons?.delete(`${action} ${topic}`);
    return why;
  }

  /**
   * Returns the Reason String for the client, or undefined if the access rules deny the request. It names only what has
   * refused, because a rule or a plug-in's error may reveal something. Call it before takeExplanation().
   */
  forClient(client: ClientIdentity, request: DeniedRequest): string | undefined {
    const { action, topic } = request;
    if (this.#explained.get(client)?.has(`${action} ${topic}`)) return 'a plug-in of the broker refused it';
    const reserved = this.#whyReserved(client, request);
    if (reserved !== undefined) return reserved;
    const isByRules =
      this.#acl?.whyDenied(client, action, withoutPrefix(topic)) !== undefined ||
      (action === 'subscribe' && this.#acl?.whyNotMember(client, topic) !== undefined);
    return isByRules ? undefined : 'a hook or an authorizer of the broker refused it';
  }

  #whyReserved(client: ClientIdentity, { action, topic: requested }: DeniedRequest): string | undefined {
    const topic = withoutPrefix(requested);
    const isReserved = action === 'publish' && this.#reserved.mayPublish(client, topic, NO_PACKET) === 'deny';
    return isReserved ? `topics below ${topic.split('/', 1)[0]} are reserved for the broker` : undefined;
  }

  /** Returns the reason for the log. */
  of(client: ClientIdentity, { action, topic: requested }: DeniedRequest): string {
    const topic = withoutPrefix(requested);
    const reserved = this.#whyReserved(client, { action, topic: requested });
    if (reserved !== undefined) return reserved;
    const why = this.#acl?.whyDenied(client, action, topic);
    const ofGroup = action === 'subscribe' ? this.#acl?.whyNotMember(client, requested) : undefined;
    if (why === undefined) return ofGroup ?? 'a hook, an application authorizer or the HTTP authorizer denies it';
    const { clientId, peer, version, loginPermissions, claimedName: username } = client;
    const isForName =
      username !== undefined &&
      this.#acl?.whyDenied({ clientId, username, peer, version, loginPermissions }, action, topic) === undefined;
    return isForName
      ? `an access rule allows it for ${claimedInLog(username)}, but that name is unverified: add the user with a password`
      : why;
  }
}

const NO_PACKET = {
  topicName: '',
  payload: Buffer.alloc(0),
  qos: 0,
  retain: false,
  dup: false,
  packetId: 0,
  properties: undefined,
} as const;
