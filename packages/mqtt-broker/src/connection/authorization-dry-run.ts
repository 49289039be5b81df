// Dry-runs the authorization of a PUBLISH or SUBSCRIBE, so that operators can see why it would be rejected.

import type { Decision } from '../access/authorizer.js';
import { withoutPrefix } from '../access/fail-closed-authorizer.js';
import { identityOf } from '../access/policy-permissions.js';
import type { SubscriptionRequest } from '../protocol/packets.js';
import type { ConnectionDeps } from './connection-deps.js';

export interface DryRunRequest {
  readonly clientId: string;
  readonly username: string | undefined;
  readonly action: 'publish' | 'subscribe';
  /** A topic name or topic filter. */
  readonly topic: string;
}

export interface DryRunResult {
  /** `invalid` means that the topic or filter cannot be resolved. */
  readonly decision: Decision | 'invalid';
  /** The topic after the rewrite rules. */
  readonly topic: string;
  /** The reason for a rejection. */
  readonly why: string | undefined;
  /** The access rule or setting that decided, such as `rule 2 of its token`. */
  readonly source?: string | undefined;
  /** Set if logins carry permissions. They are `unknown` unless this broker has the session of the client and user. */
  readonly login?: 'known' | 'unknown' | undefined;
  /** Set if the subscription names a queue whose consumers do not include the user. */
  readonly closedQueue?: string | undefined;
  /** The plug-ins that may still refuse an allowed request. */
  readonly plugins?: string | undefined;
  /** @internal Set for a denial of a client whose login has permissions. */
  readonly isDeniedByLogin?: boolean | undefined;
}

const PACKET = {
  payload: Buffer.alloc(0),
  qos: 0,
  retain: false,
  dup: false,
  packetId: 0,
  properties: undefined,
} as const;
const OPTIONS = { qos: 0, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;

/** Does not call hooks, because they may have side effects. */
export async function dryRunRequest(
  {
    authorizer,
    topics,
    denialCause,
    extension,
    permissions,
  }: Pick<ConnectionDeps, 'authorizer' | 'topics' | 'denialCause' | 'extension' | 'permissions'>,
  { clientId, username, action, topic }: DryRunRequest,
  loginPermissions: string | undefined,
): Promise<DryRunResult> {
  const client = identityOf({ clientId, username, loginPermissions });
  const address = action === 'publish' ? topics.addressOf(topic, client) : undefined;
  if (address !== undefined && 'why' in address) return { decision: 'invalid', topic, why: address.why };
  const written: SubscriptionRequest = { ...OPTIONS, topicFilter: topic };
  const request = action === 'subscribe' ? topics.requestOf(written, client) : written;
  if (request === undefined) return { decision: 'invalid', topic, why: 'the rewrite rules produce no valid filter' };
  const final = address?.topicName ?? request.topicFilter;
  const decision = await (action === 'publish'
    ? authorizer.mayPublish(client, { ...PACKET, topicName: final })
    : authorizer.maySubscribe(client, request));
  const why = decision === 'deny' ? denialCause.of(client, { action, topic: final }) : undefined;
  const checked = { client, action, topic: withoutPrefix(final) };
  const source = decision === 'undecided' ? undefined : permissions?.acl.sourceOf(checked, decision);
  const closedQueue = decision === 'deny' ? permissions?.acl.closedQueueOf(client, final) : undefined;
  const isDeniedByLogin =
    decision === 'deny' && loginPermissions ? permissions?.acl.isDeniedByLogin(checked) : undefined;
  const plugins = extension.current?.pluginsFor(action);
  return { decision, topic: final, why, source, closedQueue, plugins, isDeniedByLogin };
}
