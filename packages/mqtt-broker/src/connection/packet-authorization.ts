// Runs a client's PUBLISH or SUBSCRIBE through the rewrite rules, the hooks and the authorizer, in that order.
//
// Synchronous results are returned synchronously, so the fast path creates no promise.

import type { ClientIdentity, Decision } from '../access/authorizer.js';
import type { DeniedRequest, Explanation } from '../access/denial-cause.js';
import { withoutPrefix } from '../access/fail-closed-authorizer.js';
import type { PolicyPermissions } from '../access/policy-permissions.js';
import type { LinkToSession } from '../engine/contract/engine-contract.js';
import type { PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { SessionPort } from '../sessions/delivery/session-connection-interface.js';
import type { Checked, WillVerdict } from './aedes-extension-point.js';
import type { ConnectionDeps } from './connection-deps.js';
import type { Changed } from './hook-runner.js';

/** The dependencies that take part in authorization. */
type AuthorizationDeps = Pick<ConnectionDeps, 'hooks' | 'authorizer' | 'topics' | 'extension'>;

/** The packet to publish, or the reason why it may not be published. */
export type PublishVerdict = Changed<PublishPacket>;

export interface AuthorizedRequest {
  readonly request: SubscriptionRequest;
  /** The authorizer's decision, or `invalid` if the rewrite rules produce no valid filter. */
  readonly answer: Decision | 'invalid';
  /** Whether it is undecided only because it has had no turn at the HTTP authorizer. */
  readonly isBusy?: boolean;
}

export function mayPublish(
  deps: AuthorizationDeps,
  client: SessionPort,
  packet: PublishPacket,
): PublishVerdict | Promise<PublishVerdict> {
  if (!deps.hooks.seesPublish) return permitted(deps, client, packet);
  const changed = deps.hooks.publish(client, packet);
  if (changed instanceof Promise)
    return changed.then((settled) => (typeof settled === 'string' ? settled : permitted(deps, client, settled)));
  return typeof changed === 'string' ? changed : permitted(deps, client, changed);
}

/** Like mayPublish(), for a reply of the application. */
export async function mayReply(
  deps: AuthorizationDeps,
  client: ClientIdentity,
  packet: PublishPacket,
): Promise<PublishVerdict> {
  const changed = deps.hooks.seesPublish ? await deps.hooks.publish(client, packet) : packet;
  if (typeof changed === 'string') return changed;
  const authorize = (one: PublishPacket) => authorized(deps, client, one);
  return await (deps.extension.current?.reply(client, changed, authorize) ?? authorize(changed));
}

export function maySetWill(
  deps: AuthorizationDeps,
  client: SessionPort,
  will: PublishPacket,
): WillVerdict | Promise<WillVerdict> {
  const authorize = (packet: PublishPacket) => authorized(deps, client, packet);
  return deps.extension.current?.will(client, will, authorize) ?? authorize(will);
}

function permitted(deps: AuthorizationDeps, client: SessionPort, packet: PublishPacket): Checked<PublishPacket> {
  const { current } = deps.extension;
  if (current === undefined || !current.seesPublish) return authorized(deps, client, packet);
  // a closure would allocate on every call
  return current.publish(client, packet, authorized.bind(undefined, deps, client));
}

function authorized(
  { authorizer }: AuthorizationDeps,
  client: ClientIdentity,
  packet: PublishPacket,
): PublishVerdict | Promise<PublishVerdict> {
  const verdict = authorizer.mayPublish(client, packet);
  if (verdict === 'allow') return packet;
  if (typeof verdict === 'string') return verdict;
  return verdict.then((settled) => (settled === 'allow' ? packet : settled));
}

/** Applies the rewrite rules and the hook, and then authorizes the resulting subscription. */
export function authorizeSubscription(
  deps: AuthorizationDeps,
  client: SessionPort,
  written: SubscriptionRequest,
): AuthorizedRequest | Promise<AuthorizedRequest> {
  const { hooks, topics } = deps;
  const asked = topics.requestOf(written, client);
  if (asked === undefined) return { request: written, answer: 'invalid' };
  const changed = hooks.seesSubscribe ? hooks.subscribe(client, asked) : asked;
  if (changed instanceof Promise)
    return changed.then((settled) => maySubscribe(deps, client, { asked, changed: settled }));
  return maySubscribe(deps, client, { asked, changed });
}

/** Authorizes a subscription that has passed the onSubscribe hook. */
export function maySubscribe(
  { authorizer, extension }: AuthorizationDeps,
  client: ClientIdentity,
  { asked, changed }: { readonly asked: SubscriptionRequest; readonly changed: Changed<SubscriptionRequest> },
): AuthorizedRequest | Promise<AuthorizedRequest> {
  if (typeof changed === 'string') return { request: asked, answer: changed };
  let isBusy = false;
  const authorize = (request: SubscriptionRequest): Checked<SubscriptionRequest> => {
    const read = (decision: Decision) => (decision === 'allow' ? request : decision);
    const decision = authorizer.maySubscribe(client, request, () => {
      isBusy = true;
    });
    return typeof decision === 'string' ? read(decision) : decision.then(read);
  };
  const judged = (outcome: Changed<SubscriptionRequest>): AuthorizedRequest => {
    if (typeof outcome === 'string') return { request: changed, answer: outcome, isBusy };
    const isSameFilter = outcome.topicFilter === asked.topicFilter;
    return { request: isSameFilter ? outcome : { ...outcome, requestedFilter: asked.topicFilter }, answer: 'allow' };
  };
  const checked = extension.current?.subscribe(client, changed, authorize) ?? authorize(changed);
  return checked instanceof Promise ? checked.then(judged) : judged(checked);
}

/**
 * Rechecks an allowed subscription if permissions changed while it was being authorized. A denied subscription is not
 * rechecked, so the client must subscribe again.
 */
export function reauthorized(
  permissions: PolicyPermissions,
  client: SessionPort,
  judged: AuthorizedRequest,
): AuthorizedRequest {
  const { request, answer } = judged;
  if (answer !== 'allow') return judged;
  return { request, answer: permissions.maySubscribe(client, withoutPrefix(request.topicFilter), request) };
}

/** Like reauthorized(), but waits for an asynchronous authorizer. Never rejects. */
export async function reauthorizedAsync(
  permissions: PolicyPermissions,
  client: SessionPort,
  authorized: AuthorizedRequest,
): Promise<AuthorizedRequest> {
  const { request, answer } = authorized;
  if (answer !== 'allow' || permissions.checks === undefined) return reauthorized(permissions, client, authorized);
  return { request, answer: await permissions.checks.local(client, withoutPrefix(request.topicFilter), request) };
}

/** Returns whether an overload has cost the client a filter that its session does not hold. */
export function missesFilter(link: LinkToSession, judged: readonly AuthorizedRequest[]): boolean {
  const busy = judged.filter(({ isBusy }) => isBusy);
  if (busy.length === 0) return false;
  const held = new Set(link.subscriptions?.().flatMap((one) => [one.topicFilter, one.requestedFilter]));
  return busy.some(({ request }) => !held.has(request.topicFilter));
}

/** Returns the reason code for a rejected subscription, or undefined if it is allowed. */
export function refusalOf({ answer }: AuthorizedRequest): ReasonCode | undefined {
  return answer === 'allow' ? undefined : REFUSALS[answer];
}

const REFUSALS = {
  deny: ReasonCode.notAuthorized,
  undecided: ReasonCode.unspecifiedError, // the only code that does not imply a permanent failure
  invalid: ReasonCode.topicFilterInvalid,
} as const;

/**
 * Logs a rejected request. Only the log has the details: an MQTT 5 client learns at most what has refused it, and an
 * MQTT 3 publisher gets nothing.
 */
export function reportRefused(
  { denials, limitReporter }: Pick<ConnectionDeps, 'denials' | 'limitReporter'>,
  { clientId, username }: ClientIdentity,
  { action, topic, why, unredacted }: DeniedRequest & Pick<Explanation, 'unredacted'> & { readonly why: () => string },
): void {
  denials.log({ clientId, username, action, topic }, () => {
    const what = action === 'publish' ? 'a message was refused' : 'a subscription was refused';
    return `${what}: ${unredacted ?? why()}`;
  });
  limitReporter.events.add('refused', { client: clientId, user: username, topic, action, reason: why, unredacted });
}

/** Reports a request that the access rules or a hook have denied. */
export function reportDenied(
  deps: Pick<ConnectionDeps, 'denials' | 'denialCause' | 'limitReporter'>,
  client: ClientIdentity,
  { action, topic }: DeniedRequest,
): void {
  const explanation = deps.denialCause.takeExplanation(client, { action, topic });
  const why = () => explanation?.why ?? deps.denialCause.of(client, { action, topic });
  reportRefused(deps, client, { action, topic, why, unredacted: explanation?.unredacted });
}
