// Invokes the embedding application's hooks so that a faulty hook never grants access.
//
//   - An invalid result (hook-result-validation.ts) is a denial.
//   - An exception or a rejection refuses a CONNECT. After a timeout or an outage in onConnect, the client may retry.
//   - For a message or subscription, any failure leaves the request undecided, as it does for an authorizer
//     (fail-closed-authorizer.ts). A bug must never make the broker acknowledge a message and then drop it.
//   - These failures are logged, with rate limiting.
//   - A synchronous result is returned synchronously, so the fast path creates no promise.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { ClientIdentity, Decision, Verdict } from '../access/authorizer.js';
import { isOutage, isThenable, notify, settleWithTimeout } from '../access/safe-callbacks.js';
import type { DeferredCalls } from '../limits/deferred-calls.js';
import type { PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { DeliveredMessage, DeliveryChange } from '../sessions/delivery/in-process-message-types.js';
import type { DeliveryContext, SessionPort } from '../sessions/delivery/session-connection-interface.js';
import type { Discard } from '../storage/losses/discard.js';
import type { BrokerHooks, ConnectionEnd, ConnectRequest } from './broker-hooks.js';
import { changedDelivery, changedPacket, changedRequest } from './hook-result-validation.js';
import { isRedirect, type Redirect } from './server-redirect.js';

export interface HookRunnerDeps {
  readonly hooks: BrokerHooks;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Timeout for one hook call, in milliseconds. */
  readonly timeoutMs: number;
}

interface HookCall<Answer> {
  readonly hook: keyof BrokerHooks;
  /** The outcome after an exception, a rejection or a timeout. */
  readonly fallback: Answer | 'deny';
  readonly client: ClientIdentity;
  readonly invoke: () => unknown;
  /** Validates the hook's result. Returns undefined if it is invalid. */
  readonly read: (answer: unknown) => Answer | 'deny' | undefined;
}

/** The packet after a hook's changes, or the reason why it may not proceed. */
export type Changed<Packet> = Packet | Exclude<Decision, 'allow'>;

const DENIED_ON_FAILURE =
  'a hook failed or timed out: publishers at QoS 1 and 2 are disconnected and send the message again; ' +
  'QoS 0 is dropped, and subscriptions are refused';
const UNDELIVERED =
  'the onDeliver hook threw: a persistent session keeps a message of QoS 1 or 2, and its client is disconnected; ' +
  'other messages are dropped';

/** A client that messages are delivered to. */
export interface Recipient extends ClientIdentity, Pick<SessionPort, 'writeBuffer' | 'disconnect'> {
  /** 0 for a session that ends with its connection. */
  readonly requestedSessionExpiry: number;
  readonly deferredCalls: DeferredCalls;
}

/** Returns the onDiscard hook, if it is set, as a function that logs its failures. */
export function discardHook({ hooks, clock, logger }: Omit<HookRunnerDeps, 'timeoutMs'>): BrokerHooks['onDiscard'] {
  if (hooks.onDiscard === undefined) return undefined;
  const failures = new RateLimitedLog(clock, logger, { level: 'warn' });
  return (discard: Discard) =>
    notify(
      () => hooks.onDiscard?.(discard),
      (error) => failures.log({ queue: discard.queue, error: errorMessage(error) }, 'the onDiscard hook failed'),
    );
}

export class HookRunner {
  readonly #deps: HookRunnerDeps;
  readonly #failures: RateLimitedLog;
  /** Whether a redirect hook is set. */
  readonly mayRedirect: boolean;
  /** Whether the corresponding hook is set. */
  readonly seesConnect: boolean;
  readonly seesPublish: boolean;
  readonly seesSubscribe: boolean;
  readonly seesDeliver: boolean;

  constructor(deps: HookRunnerDeps) {
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
    const { redirect, onConnect, onPublish, onSubscribe, onDeliver } = deps.hooks;
    this.mayRedirect = redirect !== undefined;
    this.seesConnect = onConnect !== undefined;
    this.seesPublish = onPublish !== undefined;
    this.seesSubscribe = onSubscribe !== undefined;
    this.seesDeliver = onDeliver !== undefined;
  }

  async redirect(client: ClientIdentity): Promise<Redirect | 'stay' | 'deny'> {
    const invoke = () => this.#deps.hooks.redirect?.(client);
    const read = (answer: unknown) => (answer === undefined ? 'stay' : isRedirect(answer) ? answer : undefined);
    return await this.#invoke<Redirect | 'stay'>({ hook: 'redirect', fallback: 'deny', client, invoke, read });
  }

  async connect(client: ClientIdentity, request: ConnectRequest): Promise<Verdict | 'undecided'> {
    const invoke = () => this.#deps.hooks.onConnect?.(client, request);
    return await this.#invoke<'allow' | 'undecided'>({
      hook: 'onConnect',
      fallback: 'undecided',
      client,
      invoke,
      read: verdictOf,
    });
  }

  connected(client: ClientIdentity): void {
    notify(
      () => this.#deps.hooks.onConnected?.(client),
      (error) => this.#report('onConnected', client, error),
    );
  }

  get reportsDisconnects(): boolean {
    return this.#deps.hooks.onDisconnected !== undefined;
  }

  disconnected(client: ClientIdentity, end: ConnectionEnd): void {
    notify(
      () => this.#deps.hooks.onDisconnected?.(client, end),
      (error) => this.#report('onDisconnected', client, error),
    );
  }

  publish(
    client: ClientIdentity,
    packet: PublishPacket,
    invoke: () => unknown = () => this.#deps.hooks.onPublish?.(packet, client),
  ): Changed<PublishPacket> | Promise<Changed<PublishPacket>> {
    const read = (answer: unknown) => changedPacket(packet, answer);
    return this.#invoke<Changed<PublishPacket>>({ hook: 'onPublish', fallback: 'undecided', client, invoke, read });
  }

  subscribe(
    client: ClientIdentity,
    request: SubscriptionRequest,
  ): Changed<SubscriptionRequest> | Promise<Changed<SubscriptionRequest>> {
    const invoke = () => this.#deps.hooks.onSubscribe?.(request, client);
    const read = (answer: unknown) => changedRequest(request, answer);
    return this.#invoke<Changed<SubscriptionRequest>>({
      hook: 'onSubscribe',
      fallback: 'undecided',
      client,
      invoke,
      read,
    });
  }

  /** Calls onDeliver, and passes on its exception. */
  deliver(client: ClientIdentity, message: DeliveredMessage, retain = message.retain): boolean | DeliveryChange {
    const answer: unknown = this.#deps.hooks.onDeliver?.(message, client, { retain });
    if (answer === undefined || answer === 'send') return true;
    if (answer === 'drop') return false;
    const isLate = isThenable(answer);
    const change = isLate ? undefined : changedDelivery(message, answer);
    if (change !== undefined) return change;
    if (isLate) answer.then(undefined, () => {}); // avoids an unhandled rejection
    this.#failed('onDeliver', client, `it did not synchronously return 'send', 'drop' or a change`);
    return false;
  }

  maySend(client: Recipient, message: DeliveredMessage, { retain }: DeliveryContext): boolean | DeliveryChange {
    client.deferredCalls.runningHooks++;
    try {
      return this.deliver(client, message, retain);
    } catch (error) {
      this.#failures.log(
        { clientId: client.clientId, hook: 'onDeliver', error: errorMessage(error), at: originOf(error) },
        UNDELIVERED,
      );
      return message.qos > 0 && client.requestedSessionExpiry > 0 && this.#leaveInFlight(client);
    } finally {
      client.deferredCalls.runningHooks--;
    }
  }

  /** Returns a `maySend` that applies the client's current `maySend` and then the onDeliver hook. */
  maySendAfter(client: Recipient & Pick<SessionPort, 'maySend'>): SessionPort['maySend'] {
    const earlier = client.maySend;
    return (message, context) => {
      const first = earlier?.(message, context) ?? true;
      if (typeof first === 'boolean') return first && this.maySend(client, message, context);
      const second = this.maySend(client, withChange(message, first), context);
      return second === true ? first : second && { ...first, ...second };
    };
  }

  /**
   * Closes the write buffer before the delivery completes. The message is then not sent, stays in flight, and is
   * redelivered later.
   */
  #leaveInFlight(client: Recipient): true {
    client.writeBuffer.flush();
    client.writeBuffer.close();
    this.#deps.clock.setImmediate(() => client.disconnect(ReasonCode.serverBusy, 'broker', 'the onDeliver hook threw'));
    return true;
  }

  #invoke<Answer>(call: HookCall<Answer>): Answer | 'deny' | Promise<Answer | 'deny'> {
    const { hook, fallback, client, invoke, read } = call;
    const refused = (error: unknown) => this.#failed(hook, client, error);
    const judge = (answer: unknown) => read(answer) ?? refused('a result in an unknown format');
    const failed = (error: unknown, isTimeout = false) => {
      if (fallback === 'deny' || (hook === 'onConnect' && !isTimeout && !isOutage(error))) return refused(error);
      this.#failures.log(
        { clientId: client.clientId, hook, error: errorMessage(error), at: originOf(error) },
        hook === 'onConnect'
          ? 'a hook failed or timed out: the client is disconnected, and can retry'
          : DENIED_ON_FAILURE,
      );
      return fallback;
    };
    try {
      const answer = invoke();
      // A synchronous result needs no promise.
      return isThenable(answer) ? settleWithTimeout(answer, this.#deps, { read: judge, failed }) : judge(answer);
    } catch (error) {
      return failed(error);
    }
  }

  #failed(hook: keyof BrokerHooks, { clientId }: ClientIdentity, error: unknown): 'deny' {
    const fields = { clientId, hook, error: errorMessage(error) };
    this.#failures.log(fields, 'a hook failed: the request is refused');
    return 'deny';
  }

  #report(hook: keyof BrokerHooks, { clientId }: ClientIdentity, error: unknown): void {
    this.#failures.log({ clientId, hook, error: errorMessage(error) }, 'a hook failed');
  }
}

function withChange(message: DeliveredMessage, change: DeliveryChange): DeliveredMessage {
  const { topicName, payload, qos, retain, properties, publisherId, publishedAtMs } = message;
  return { topicName, payload, qos, retain, properties, publisherId, publishedAtMs, ...change };
}

/** Applies the result of deliver(). Returns undefined if the message is dropped. */
export function changedMessage(
  message: DeliveredMessage,
  result: boolean | DeliveryChange,
): DeliveredMessage | undefined {
  if (typeof result !== 'boolean') return withChange(message, result);
  return result ? message : undefined;
}

/** Returns the innermost stack frame, which identifies the failed plug-in or hook. */
const originOf = (error: unknown): string | undefined => /^ +at (.+)$/m.exec(String(Object(error).stack))?.[1];

function verdictOf(answer: unknown): Verdict | undefined {
  if (answer === undefined) return 'allow';
  return answer === 'allow' || answer === 'deny' ? answer : undefined;
}
