// Wraps an authorizer so that its failures never grant access.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import type { Authorizer, ClientIdentity, Decision, Verdict } from './authorizer.js';
import { AuthorizerBusyError } from './authorizer-queue.js';
import { isThenable, settleWithTimeout } from './safe-callbacks.js';

export interface FailClosedAuthorizerDeps {
  /** Decides first. It bounds its own waits, so `timeoutMs` does not apply to it. */
  readonly builtIn?: Authorizer;
  readonly authorizer: Authorizer | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The time after which a pending check becomes 'undecided', in milliseconds. */
  readonly timeoutMs: number;
}

const TIMED_OUT =
  'the authorizer did not respond: publishers at QoS 1 and 2 are disconnected and send the message again; ' +
  'QoS 0 is dropped, and subscriptions are refused. Check that it is running and reachable';
const BUSY =
  'the HTTP authorizer is busy: clients are disconnected and must retry, and QoS 0 is dropped. ' +
  'Raise mqtt.acl.http.cache or max_at_once, or make the service faster';

/**
 * Calls the authorizer and fails closed:
 *   - An invalid verdict is 'deny'.
 *   - An exception, a rejection or a timeout is 'undecided', so that a bug or an outage never makes the broker
 *     acknowledge a message and then drop it.
 *   - These failures are logged, with rate limiting.
 *   - A synchronous verdict is returned synchronously, so the fast path creates no promise.
 */
export class FailClosedAuthorizer {
  readonly #deps: FailClosedAuthorizerDeps;
  readonly #failures: RateLimitedLog;

  constructor(deps: FailClosedAuthorizerDeps) {
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  mayPublish(client: ClientIdentity, packet: PublishPacket): Decision | Promise<Decision> {
    const { builtIn } = this.#deps;
    try {
      const first = builtIn ? builtIn.mayPublish(client, packet.topicName, packet) : 'allow';
      if (first === 'allow') return this.#askPublish(client, packet);
      // a closure would allocate on every call
      return first === 'deny' ? first : this.#after(first, client, this.#askPublish.bind(this, client, packet));
    } catch (error) {
      return this.#timedOut(error, client);
    }
  }

  /** `onBusy` is called if the request is undecided only because it has had no turn at the HTTP authorizer. */
  maySubscribe(
    client: ClientIdentity,
    request: SubscriptionRequest,
    onBusy?: () => void,
  ): Decision | Promise<Decision> {
    const { builtIn } = this.#deps;
    try {
      const first = builtIn ? builtIn.maySubscribe(client, withoutPrefix(request.topicFilter), request) : 'allow';
      if (first === 'allow') return this.#askSubscribe(client, request);
      return first === 'deny' ? first : this.#after(first, client, () => this.#askSubscribe(client, request), onBusy);
    } catch (error) {
      return this.#timedOut(error, client);
    }
  }

  #askPublish(client: ClientIdentity, packet: PublishPacket): Decision | Promise<Decision> {
    const { authorizer } = this.#deps;
    const answer = authorizer ? authorizer.mayPublish(client, packet.topicName, packet) : 'allow';
    return answer === 'allow' || answer === 'deny' ? answer : this.#settle(answer, client);
  }

  #askSubscribe(client: ClientIdentity, request: SubscriptionRequest): Decision | Promise<Decision> {
    const { authorizer } = this.#deps;
    const answer = authorizer ? authorizer.maySubscribe(client, withoutPrefix(request.topicFilter), request) : 'allow';
    return answer === 'allow' || answer === 'deny' ? answer : this.#settle(answer, client);
  }

  async #after(
    first: Promise<Verdict>,
    client: ClientIdentity,
    next: () => Decision | Promise<Decision>,
    onBusy?: () => void,
  ): Promise<Decision> {
    try {
      if ((await first) !== 'allow') return 'deny';
      return client.hasEnded ? 'undecided' : next();
    } catch (error) {
      if (!(error instanceof AuthorizerBusyError)) return this.#timedOut(error, client);
      if (!client.hasEnded) this.#failures.log({ clientId: client.clientId, error: error.message }, BUSY);
      onBusy?.();
      return 'undecided';
    }
  }

  #settle(answer: unknown, client: ClientIdentity): Decision | Promise<Decision> {
    const read = (verdict: unknown) =>
      verdict === 'allow' || verdict === 'deny'
        ? verdict
        : this.#failed(`it returned neither 'allow' nor 'deny'`, client);
    const failed = (error: unknown) => this.#timedOut(error, client);
    return isThenable(answer) ? settleWithTimeout<Decision>(answer, this.#deps, { read, failed }) : read(answer);
  }

  #timedOut(error: unknown, { clientId }: ClientIdentity): 'undecided' {
    this.#failures.log({ clientId, error: errorMessage(error) }, TIMED_OUT);
    return 'undecided';
  }

  #failed(error: unknown, client: ClientIdentity): 'deny' {
    const { clientId } = client;
    this.#failures.log({ clientId, error: errorMessage(error) }, 'the authorizer failed: access denied');
    return 'deny';
  }
}

const EXCLUSIVE = '$exclusive/';
/** Prefixes that include one further level, such as the group name. */
const PREFIXES = ['$share/', '$replay/'];

/** Strips the subscription prefix and returns the filter that must be authorized. */
export function withoutPrefix(topicFilter: string): string {
  if (topicFilter.startsWith(EXCLUSIVE)) return topicFilter.slice(EXCLUSIVE.length);
  const prefix = PREFIXES.find((prefix) => topicFilter.startsWith(prefix));
  if (prefix === undefined) return topicFilter;
  const end = topicFilter.indexOf('/', prefix.length);
  return end < 0 ? topicFilter : topicFilter.slice(end + 1);
}
