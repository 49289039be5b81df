// Decides who may publish and subscribe where.

import type { PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import type { PeerAddress } from '../transport/transport.js';
import { isThenable } from './foreign-code.js';
import { isOwnState, isRefusedMessage, isReserved } from './reserved-topics.js';

/** A connected client, as an authorizer sees it. */
export interface ClientIdentity {
  readonly clientId: string;
  /** The user name that the client has proved; undefined for an anonymous client. */
  readonly username: string | undefined;
  /** The name that an anonymous client sent. It was not checked, and no rule for it holds. */
  readonly claimedName?: string | undefined;
  readonly peer: PeerAddress;
  /** 3 is MQTT 3.1, 4 is 3.1.1, 5 is 5.0. */
  readonly version: 3 | 4 | 5;
  /** Set when a message that was accepted earlier comes due. The client may be offline then. */
  readonly due?: 'will' | 'delayed message';
}

export type Verdict = 'allow' | 'deny';

/** `undecided`: the authorizer did not answer. Nothing is let through, and nothing is refused for good. */
export type Decision = Verdict | 'undecided';

/**
 * Decides about every PUBLISH and every filter of a SUBSCRIBE. An answer at once keeps the message on the fast path; a
 * promise holds back the client's next packets, so that their order is kept. Callers treat a throw, and a promise that
 * rejects or does not settle in time, as no answer: the client keeps its message and sends it again, and a
 * subscription is refused.
 */
export interface Authorizer {
  /**
   * `topicName` is final: aliases and rewrites are resolved. Also asked for a will and a delayed message, when they are
   * accepted and when they are due; where the answer is a promise the first one stands.
   */
  mayPublish(client: ClientIdentity, topicName: string, packet: PublishPacket): Verdict | Promise<Verdict>;
  /**
   * `topicFilter` is without `$share/<group>/`. Also asked for a subscription that stands, when its client comes back
   * and in `broker.recheckPermissions()`; where the answer is a promise the first one stands.
   */
  maySubscribe(client: ClientIdentity, topicFilter: string, request: SubscriptionRequest): Verdict | Promise<Verdict>;
}

/** The rule that always holds, before any other: what is the broker's own is read, and not published to. */
export const reservedTopicsAuthorizer: Authorizer = {
  mayPublish: ({ clientId }, topicName) =>
    isReserved(topicName) && !isOwnState(clientId, topicName) ? 'deny' : 'allow',
  maySubscribe: () => 'allow', // what is written behind a prefix in vain is refused where it is parsed
};

/** The only rule for bridges of this broker. */
export const bridgeAuthorizer: Authorizer = {
  mayPublish: (_, topicName) => (isReserved(topicName) && !isRefusedMessage(topicName) ? 'deny' : 'allow'),
  maySubscribe: () => 'allow',
};

/** Asks `first`, and `then` only when it allows. */
export function both(first: Authorizer, then: Authorizer): Authorizer {
  return {
    mayPublish: (client, topicName, packet) => {
      const verdict = first.mayPublish(client, topicName, packet);
      if (verdict === 'allow') return then.mayPublish(client, topicName, packet); // nearly all: it costs no closure
      return afterwards(verdict, () => then.mayPublish(client, topicName, packet));
    },
    maySubscribe: (client, topicFilter, request) => {
      const verdict = first.maySubscribe(client, topicFilter, request);
      if (verdict === 'allow') return then.maySubscribe(client, topicFilter, request);
      return afterwards(verdict, () => then.maySubscribe(client, topicFilter, request));
    },
  };
}

/** Asks the next authorizer after an answer that is a refusal or takes time. */
function afterwards(
  verdict: 'deny' | Promise<Verdict>,
  next: () => Verdict | Promise<Verdict>,
): Verdict | Promise<Verdict> {
  // An answer that is no verdict goes to the caller as it is, and the caller refuses it.
  return isThenable(verdict)
    ? Promise.resolve(verdict).then((settled) => (settled === 'allow' ? next() : settled))
    : verdict;
}
