import type { RefusalCause } from '@robustmq/mqtt-broker';
import type { Recommendation } from '../api-schemas/v2/index.js';

/** Returns the remedy for a refused CONNECT. A node of version 0.4 sends no cause. The names are quoted for a shell. */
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
        'Give the client an id of its own. To release this id, delete the session of its owner, with its queued messages.',
      command: `robust-server clients delete ${names.client}`,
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
