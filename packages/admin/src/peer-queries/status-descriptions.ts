// Text shared by the dashboard and the CLI.

import { CLIENT_DISCONNECTED } from '@robustmq/mqtt-broker/internal';
import { commandOf } from '@robustmq/roles';
import { formatInteger as int, plural } from '@robustmq/stdx/internal/wording';
import type { ClientState, PublishResult, Recommendation } from '../api-schemas/index.js';
import type { BrokerEvent, DeliveryOutcome, PermissionChange } from './peer-query-schemas.js';

export { int, plural };

type Outcome = PublishResult['subscribers'][number]['outcome'];

/** The outcome of a message for one client, with the reason if it is not delivered immediately. */
export const OUTCOMES: Readonly<Record<DeliveryOutcome, { readonly outcome: Outcome; readonly reason?: string }>> = {
  got: { outcome: 'delivered' },
  behind: { outcome: 'queued', reason: 'it has not acknowledged earlier messages' },
  away: { outcome: 'queued', reason: 'it is offline' },
  'not kept': { outcome: 'dropped', reason: 'it is offline, and QoS 0 messages are not queued' },
  slow: { outcome: 'dropped', reason: 'it reads too slowly, and QoS 0 messages are not queued' },
  'queue full': { outcome: 'dropped', reason: 'its queue is full' },
  'too large': { outcome: 'dropped', reason: 'the message exceeds its maximum packet size' },
  'no local': { outcome: 'dropped', reason: 'it subscribed with No Local and published the message itself' },
  revoked: { outcome: 'dropped', reason: 'it is not allowed to read this topic' },
  nobody: { outcome: 'dropped', reason: 'no member of the group is connected' },
};

/** Returns the outcome of a message for a receiver. `delay` is the failure of a bridge. */
export const outcomeFor = ({
  fate,
  delay,
}: {
  readonly fate: DeliveryOutcome;
  readonly delay?: string | undefined;
}): (typeof OUTCOMES)[DeliveryOutcome] =>
  delay === undefined
    ? OUTCOMES[fate]
    : { outcome: 'queued', reason: `a failure of the bridge may delay it: ${delay}` };

/** Describes a client's state. Returns undefined if the client is connected and caught up. */
export function describeState(state: ClientState, waiting: number, { isExact = true } = {}): string | undefined {
  const backlog = waiting > 0 ? `, ${isExact ? '' : 'up to '}${int(waiting)} queued` : '';
  return {
    caughtUp: undefined,
    offline: `offline${backlog}`,
    backlogged: `slow${backlog}`,
    droppingMessages: 'dropping messages',
  }[state];
}

/** Reasons why messages for a client are dropped, by the labels of `mqtt_messages_dropped_total`. */
export const DROPS: Readonly<Record<string, string>> = {
  congested: 'it reads too slowly, and its QoS 0 queue is full',
  queueFull: 'its queue is full',
  tooLarge: 'the message exceeds its maximum packet size',
  expired: 'the message expired',
  hook: 'a plug-in or a hook withheld it',
  revoked: 'it no longer has permission to read the topic',
};

/** Advice for a client that loses messages, by the labels of `DROPS`. */
export const DROP_ADVICE: Readonly<Record<string, Recommendation[]>> = {
  congested: [
    { message: 'Make the client read faster, or subscribe at QoS 1. For bursts, raise mqtt.limits.max_burst_size.' },
  ],
  queueFull: [
    {
      message:
        'Make the client read faster, or use a persistent session, whose messages are queued on disk instead of in memory.',
    },
    { message: 'If the queue is too small, raise mqtt.limits.max_queued_messages and max_queued_size.' },
  ],
  tooLarge: [
    { message: 'Raise the Maximum Packet Size that the client sends in CONNECT, or publish smaller messages.' },
  ],
};

/** Describes the effect of proposed access rules on one client. */
export function describePermission({ client, action, topic, becomes, why }: PermissionChange): string {
  if (becomes === 'part') return `${client} would receive only part of ${topic}.`;
  const verb = action === 'publish' ? 'publish to' : 'read';
  if (becomes === 'allow') return `${client} would be allowed to ${verb} ${topic}.`;
  return `${client} would no longer be allowed to ${verb} ${topic}${why === undefined ? '' : `: ${why}`}.`;
}

/**
 * Describes the effect of proposed access rules on all clients. `beyond` is the number of further changes, which are
 * not classified as losses or gains.
 */
export function describePermissionChanges({
  lost,
  gained,
  beyond,
}: Readonly<Record<'lost' | 'gained' | 'beyond', number>>): string {
  if (beyond > 0) return `${int(lost + gained + beyond)} client permissions would change.`;
  if (lost + gained === 0) return 'No client would be affected.';
  const changes = [
    lost > 0 ? `lose ${plural(lost, 'permission')}` : '',
    gained > 0 ? `gain ${plural(gained, 'permission')}` : '',
  ];
  return `Clients would ${changes.filter(Boolean).join(' and ')}.`;
}

/** Replaces robust-server in a suggested command with the name of the running program. */
export const withProgramName = (program: string, { message, command }: Recommendation): Recommendation =>
  command === undefined ? { message } : { message, command: commandOf(program, command) };

/** Capitalizes the text and appends a period. */
export const sentence = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;

/** Describes an event in one sentence. The dashboard and the CLI prepend the time. */
export function describeEvent(event: BrokerEvent): string {
  const { kind, client, user, address, topic, action, reason, count } = event;
  const who = client ?? (address === undefined ? 'A client' : `A client from ${address}`);
  const times = count > 1 ? `, ${int(count)} times` : '';
  const from = client === undefined || address === undefined ? '' : ` from ${address}`;
  switch (kind) {
    case 'connected':
      return `${who} connected${from}${user === undefined ? '' : ` as ${user}`}: ${reason}${times}.`;
    case 'left':
      return `${who} disconnected${reason === CLIENT_DISCONNECTED ? '' : `: ${reason}`}${times}.`;
    case 'closed':
      return `${who} was disconnected by the broker: ${reason}${times}.`;
    case 'taken over':
      return `${who} connected a second time${from}, and its first connection was closed: ${reason}${times}.`;
    case 'refused':
      if (action === 'publish' || action === 'subscribe')
        return `${who} may not ${action} to ${topic ?? 'a topic'}: ${reason}${times}.`;
      if (action === 'receive') return `${who} may not receive ${topic ?? 'a topic'}: ${reason}${times}.`;
      return `${who} was refused${from}: ${reason}${times}.`;
    case 'dropped': {
      const to = topic === undefined ? '' : ` to ${topic}`;
      const receiver = client === undefined ? '' : ` for ${client}`;
      const outcome = action === 'dead letter' ? 'failed' : `${count === 1 ? 'was' : 'were'} dropped`;
      const were = `${plural(count, 'message')}${to} ${outcome}`;
      return `${were}${receiver}: ${DROPS[reason] ?? reason}.`;
    }
    case 'rewound':
      return `${who} was ${reason}${times}.`;
    case 'limit':
      if (event.quota === undefined) return `${who} reached a limit: ${reason.replaceAll('_', ' ')}${times}.`;
      return `${who} reached a limit of the quota ${event.quota}: ${reason.replace('quota_', '').replaceAll('_', ' ')}${times}.`;
    case 'silent':
      return `${topic ?? 'A topic'}${client ? ` of ${client}` : ''} is silent: ${reason}${times}.`;
  }
}

/** Returns a sentence for each node, with a leading space. */
export const describeMissing = (missing: readonly { readonly node: number; readonly reason: string }[]): string =>
  missing.map(({ node, reason }) => ` Node ${node} did not respond: ${reason}.`).join('');
