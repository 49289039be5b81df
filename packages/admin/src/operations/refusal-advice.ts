import type { RefusalCause } from '@robustmq/mqtt-broker';
import type { BrokerEvent, Recommendation } from '../api-schemas/index.js';

/** Returns the remedy for a refused CONNECT. The names are quoted for a shell. */
export function adviceForCause(
  cause: string | undefined,
  names: { readonly client: string; readonly user: string },
): Recommendation {
  const status = 'robust-server status';
  const advice = {
    password: {
      message: 'If its user name or password is wrong, reset the password.',
      command: `robust-server users add ${names.user}`,
    },
    credentials: {
      message: 'Give the client valid credentials: a user with a password, a current token or a certificate.',
    },
    client_id: { message: 'Change the client id. mqtt.auth.client_ids may require a certain one for its user.' },
    session_owner: {
      message:
        'Give the client an id of its own. If its user name has changed, release the session, and let the new user read its topics. `clients delete` frees the id too, but deletes the queued messages.',
      command: `robust-server clients release ${names.client}`,
    },
    will: {
      message: 'Correct the will of the client, or allow it to publish to that topic.',
      command: 'robust-server acls list',
    },
    banned: { message: 'Check for a ban of its user or address.', command: 'robust-server bans list' },
    connections: { message: 'Raise mqtt.limits.max_connections and the open files limit, or add a node.' },
    listener_connections: { message: 'Raise max_connections of that listener in mqtt.listeners.' },
    connect_rate: { message: 'Raise mqtt.limits.connects_per_second, or make the client retry.' },
    address_connect_rate: { message: 'Raise mqtt.limits.connects_per_second_per_address, or make the client retry.' },
    sessions: { message: 'Raise mqtt.limits.max_sessions, or delete unused sessions with `clients delete`.' },
    quota: {
      message: 'Raise that limit of the quota, or disconnect or delete other clients of the account.',
      command: 'robust-server quotas list',
    },
    memory: {
      message: 'Give the node with the memory alarm more memory, or delete unused sessions and retained messages.',
      command: status,
    },
    unavailable: {
      message: 'The failure is temporary, so the client should retry. If it lasts, check the nodes.',
      command: status,
    },
    other: { message: 'Correct the cause above. The log of the node has the details.' },
  } satisfies Record<RefusalCause, Recommendation>;
  return Object.entries(advice).find(([known]) => known === cause)?.[1] ?? advice.other;
}

/** The settings of the limits on publishing, by the `reason` of their events. */
const PUBLISH_LIMITS = new Map([
  ['message_rate', 'messages_per_second'],
  ['byte_rate', 'bytes_per_second'],
  ['quota_message_rate', 'messages_per_second'],
  ['quota_byte_rate', 'bytes_per_second'],
  ['quota_storage', 'stored_per_day'],
]);

/** Explains an event about a limit on publishing. Returns undefined for other events. */
export function explainLimit({ type, reason = '', quota, lastOccurredAt }: BrokerEvent) {
  const name = type === 'limitReached' ? PUBLISH_LIMITS.get(reason) : undefined;
  if (name === undefined) return undefined;
  const setting = quota === undefined ? `mqtt.limits.${name}` : `quotas.${quota}.${name}`;
  const isRefusal = reason === 'quota_storage';
  const remedy = isRefusal ? 'Wait until the allowance has refilled, store less' : 'Publish less';
  return {
    result: isRefusal ? ('failed' as const) : ('pending' as const),
    effect: `${setting} has ${isRefusal ? 'refused messages that must be stored' : 'slowed it down'} in the last hour`,
    lastOccurredAt,
    recommendation: {
      message: `${remedy}, or raise ${setting}.`,
      command: `robust-server ${quota === undefined ? 'clients list --sort published' : `quotas list --quota ${quota}`}`,
    },
  };
}
