// Text shared by the dashboard and the CLI.

import type { ApiEvent, ClientState, Outcome, ToDo } from '../api-schemas/index.js';
import { commandOf } from '../cli-parser/suggested-command.js';
import type { BrokerEvent, DeliveryOutcome, PermissionChange } from './query-schemas.js';

export const int = (count: number): string => Math.round(count).toLocaleString('en');

export const plural = (count: number, one: string, many = `${one}s`): string =>
  `${int(count)} ${count === 1 ? one : many}`;

/** The outcome of a message for one client, with the reason if it is not delivered immediately. */
export const OUTCOMES: Readonly<Record<DeliveryOutcome, { readonly outcome: Outcome; readonly reason?: string }>> = {
  got: { outcome: 'got' },
  behind: { outcome: 'will', reason: 'it has not acknowledged what it was sent before' },
  away: { outcome: 'will', reason: 'it is away' },
  'not kept': { outcome: 'not', reason: 'it is away, and nothing waits for it at QoS 0' },
  slow: { outcome: 'not', reason: 'it reads too slowly, and nothing waits for it at QoS 0' },
  'queue full': { outcome: 'not', reason: 'its queue is full' },
  'too large': { outcome: 'not', reason: 'it takes no packet so large' },
  'no local': { outcome: 'not', reason: 'it asked not to get what it publishes itself' },
  revoked: { outcome: 'not', reason: 'it may not read this topic' },
  nobody: { outcome: 'not', reason: 'none of its members is there' },
};

/** "2 clients got it, 1 will get it, 1 did not." */
export function describePublish(
  { got, will, not }: Readonly<Record<Outcome, number>>,
  { topic, isRetained }: { readonly topic: string; readonly isRetained: boolean },
): string {
  if (got + will + not === 0) {
    const kept = isRetained ? 'It is retained for who subscribes later.' : 'It was not retained, so it is gone.';
    return `Nobody got it: no client has subscribed to ${topic}. ${kept}`;
  }
  const [first = '', ...others] = [
    got > 0 || (will === 0 && not > 0) ? `${got === 0 ? 'Nobody' : plural(got, 'client')} got it` : '',
    will > 0 ? `${got > 0 ? int(will) : plural(will, 'client')} will get it` : '',
    not > 0 ? `${int(not)} did not` : '',
  ].filter((part) => part !== '');
  return `${[first, ...others].join(', ')}.`;
}

/** Describes a client's state. Returns undefined if the client is connected and caught up. */
export function describeState(state: ClientState, waiting: number): string | undefined {
  const wait = waiting > 0 ? `, ${int(waiting)} wait` : '';
  return { now: undefined, away: `away${wait}`, slow: `slow${wait}`, losing: 'loses messages' }[state];
}

/** Reasons why messages for a client are dropped, by the labels of `mqtt_messages_dropped_total`. */
export const DROPS: Readonly<Record<string, string>> = {
  congested: 'it reads too slowly, and its queue for QoS 0 is full',
  queueFull: 'its queue is full',
  tooLarge: 'it takes no packet so large',
  expired: 'the message expiry interval was over',
  hook: 'the program around the broker said so',
  revoked: 'the right to the topic is gone',
};

/** Advice for a client that loses messages, by the labels of `DROPS`. */
export const DROP_ADVICE: Readonly<Record<string, ToDo[]>> = {
  congested: [{ say: 'Have it read faster, or subscribe at QoS 1. For bursts, raise mqtt.limits.max_burst_bytes.' }],
  queueFull: [
    { say: 'Have it read faster, or keep its session: then messages wait on the disk, and not in a queue.' },
    { say: 'If its queue is too short for it, raise mqtt.limits.max_queued_messages and max_queued_bytes.' },
  ],
  tooLarge: [{ say: 'Raise the Maximum Packet Size that it sends in CONNECT, or publish less at a time.' }],
};

/** Describes the effect of proposed access rules on one client. */
export function describePermission({ client, action, topic, becomes, why }: PermissionChange): string {
  if (becomes === 'part') return `${client} would get a part of ${topic} only.`;
  const verb = action === 'publish' ? 'publish to' : 'read';
  if (becomes === 'allow') return `${client} could ${verb} ${topic}.`;
  return `${client} could not ${verb} ${topic} any more${why === undefined ? '' : `: ${why}`}.`;
}

/**
 * Describes the effect of proposed access rules on all clients. `beyond` counts changes not classified as losses or
 * gains.
 */
export function describePermissionChanges({
  lost,
  gained,
  beyond,
}: Readonly<Record<'lost' | 'gained' | 'beyond', number>>): string {
  if (beyond > 0) return `${int(lost + gained + beyond)} rights of clients would change.`;
  if (lost + gained === 0) return 'No client would notice.';
  const changes = [
    lost > 0 ? `lose ${plural(lost, 'right')}` : '',
    gained > 0 ? `gain ${plural(gained, 'right')}` : '',
  ];
  return `Clients would ${changes.filter(Boolean).join(' and ')}.`;
}

/** Replaces robust-server in a suggested command with the name of the running program. */
export const withProgramName = (program: string, { say, command }: ToDo): ToDo =>
  command === undefined ? { say } : { say, command: commandOf(program, command) };

/** Capitalizes the text and appends a period. */
export const sentence = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;

/** Describes an event in one sentence. The dashboard and the CLI prepend the time. */
export function describeEvent(event: BrokerEvent): string {
  const { kind, client, address, topic, action, reason, count } = event;
  const who = client ?? (address === undefined ? 'A client' : `A client from ${address}`);
  const times = count > 1 ? `, ${int(count)} times` : '';
  const from = client === undefined || address === undefined ? '' : ` from ${address}`;
  switch (kind) {
    case 'connected':
      return `${who} connected${from}: ${reason}${times}.`;
    case 'left':
      return `${who} left: ${reason}${times}.`;
    case 'closed':
      return `${who} was closed: ${reason}${times}.`;
    case 'taken over':
      return `${who} connected a second time${from}, and its first connection was closed: ${reason}${times}.`;
    case 'refused':
      if (action === 'publish' || action === 'subscribe')
        return `${who} may not ${action} to ${topic ?? 'a topic'}: ${reason}${times}.`;
      return `${who} was refused${from}: ${reason}${times}.`;
    case 'dropped': {
      const to = topic === undefined ? '' : ` to ${topic}`;
      const receiver = client === undefined ? '' : ` for ${client}`;
      const were = `${plural(count, 'message')}${to} ${count === 1 ? 'was' : 'were'} dropped`;
      return `${were}${receiver}: ${DROPS[reason] ?? reason}.`;
    }
    case 'limit':
      return `${who} reached a limit: ${reason.replaceAll('_', ' ')}${times}.`;
  }
}

export function eventOf(event: BrokerEvent, node: number): ApiEvent {
  const { number, action: _, ...fields } = event;
  return { ...fields, id: `${node}-${number}`, node, say: describeEvent(event) };
}
