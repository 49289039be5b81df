// Converts the server's flow data to the model of the flow diagram.

import { signal } from '@preact/signals';
import type { FlowBand, FlowItem, FlowOutcome, Flow as Picture } from '../charts/flow-layout.js';
import { describeClientState, formatCompact, formatInteger, plural } from '../format.js';
import type { ClientState, MessageFlow } from './api-types.js';
import { listedBacklogs } from './backlogs.js';
import { listen } from './live-stream.js';
import { link } from './router.js';
import { mayHoldData } from './unreachable-nodes.js';

/** The latest flow from the live stream, for the filter that the current page requested. */
export const flow = signal<MessageFlow | undefined>();
listen({
  flow: (now) => {
    flow.value = now;
  },
});

const OUTCOMES: Readonly<Record<ClientState, FlowOutcome>> = {
  caughtUp: 'arrives',
  backlogged: 'waits',
  offline: 'waits',
  droppingMessages: 'lost',
};
const NO_SUBSCRIBERS = 'no subscribers yet';

/** The label for messages with an empty client id, which the dashboard and hooks publish. */
const SERVER: FlowItem['id'] = 'dashboard or API';

export function diagramOf(flow: MessageFlow): Picture {
  const isOne = flow.topicFilter !== '#';
  const middleOf = (path: string): string => {
    const branch = path.replace(/\/#$/, '');
    return (isOne ? branch.slice(branch.lastIndexOf('/') + 1) : branch) || '(no name)';
  };
  const publishers = flow.publishers.map(publisherItem);
  const publisherIds = new Map(flow.publishers.map((one) => [one.clientId, publisherItem(one).id]));
  const topics = flow.topics.map(
    ({ topic: path, messagesPerSecond: rate }): FlowItem => ({
      id: middleOf(path),
      note: `${formatCompact(rate)}/s`,
      href: link('topics', { name: path.replace(/\/#$/, '') }),
    }),
  );
  const receivers = flow.subscribers.map((one): FlowItem => ({ ...subscriberItem(one), outcome: outcomeOf(one) }));
  const receiverIds = new Map(flow.subscribers.map((one) => [one.clientId, subscriberItem(one).id]));
  const morePublishers = moreItem(flow.otherPublishers);
  const moreReceivers = moreItem(flow.otherSubscribers);
  const outcomes = new Map<string | null, FlowOutcome>(flow.subscribers.map((one) => [one.clientId, outcomeOf(one)]));
  const left = flow.publishEdges.map(
    ({ clientId: client, topic: path, messagesPerSecond: rate }): FlowBand => ({
      from: client === null ? morePublishers.id : (publisherIds.get(client) ?? client),
      to: middleOf(path),
      rate,
      outcome: 'arrives',
    }),
  );
  const right = flow.deliveryEdges.map(({ topic: path, clientId: client, messagesPerSecond: rate }): FlowBand => {
    const to = client === null ? moreReceivers.id : (receiverIds.get(client) ?? client);
    return { from: middleOf(path), to, rate, outcome: outcomes.get(client) ?? 'arrives' };
  });
  const { streamEdges = [] } = flow;
  const streams = [...new Set(streamEdges.map(({ stream }) => stream))].map(
    (name): FlowItem => ({ id: `stream ${name}`, note: 'stored', href: link('streams', { name }) }),
  );
  for (const { topic: path, stream, messagesPerSecond: rate } of streamEdges)
    right.push({ from: middleOf(path), to: `stream ${stream}`, rate, outcome: 'arrives' });
  const nobody = mayHoldData(flow.unreachableNodes).length > 0 ? 'subscribers unknown' : NO_SUBSCRIBERS;
  return {
    columns: [
      [...publishers, ...(flow.otherPublishers.clientCount > 0 ? [morePublishers] : [])],
      topics,
      [
        ...receivers,
        ...(flow.otherSubscribers.clientCount > 0 ? [moreReceivers] : []),
        ...streams,
        ...(right.length === 0 ? [{ id: nobody, note: '' }] : []),
      ],
    ],
    bands: [
      left,
      right.length > 0
        ? right
        : flow.topics.map(({ topic: path, messagesPerSecond: rate }) => ({
            from: middleOf(path),
            to: nobody,
            rate,
            outcome: 'nobody',
          })),
    ],
  };
}

const outcomeOf = ({ deliveryState, droppedWhileOffline }: MessageFlow['subscribers'][number]): FlowOutcome =>
  droppedWhileOffline ? 'lost' : OUTCOMES[deliveryState];

function subscriberItem(subscriber: MessageFlow['subscribers'][number]): FlowItem {
  const { clientId: name, shareGroup, messagesPerSecond: rate } = subscriber;
  if (shareGroup === undefined) return clientItem(name, subscriberNote(subscriber));
  const { queue, memberCount } = shareGroup;
  return {
    id: queue === undefined ? name : `queue ${queue}`,
    note: `${plural(memberCount, queue === undefined ? 'member' : 'worker')}, ${formatCompact(rate)}/s`,
    isNoteLong: true,
    href: link('queues', { name }),
  };
}

function subscriberNote(subscriber: MessageFlow['subscribers'][number]): string {
  if (subscriber.droppedWhileOffline) return 'offline, QoS 0 is dropped';
  const listed = listedBacklogs.value.find(({ kind, name }) => kind === 'session' && name === subscriber.clientId);
  const isUpperBound = subscriber.queuedMessages > 0 && !subscriber.queuedMessagesIsExact;
  if (listed && isUpperBound && outcomeOf(subscriber) === 'waits')
    return `${subscriber.deliveryState}, about ${formatInteger(listed.messages)} queued`;
  if (subscriber.deliveryState !== 'caughtUp') return describeClientState(subscriber);
  return `${formatCompact(subscriber.messagesPerSecond)}/s`;
}

/** One client, or a group of clients whose ids share a prefix. */
function publisherItem({
  clientId: client,
  messagesPerSecond: rate,
  clientCount: count,
  username,
}: MessageFlow['publishers'][number]): FlowItem {
  const note = `${formatCompact(rate)}/s`;
  // A generated client id, such as that of another site's bridge, does not say who the client is.
  if (count === undefined && username !== undefined && !client.includes(username))
    return { ...clientItem(client, note), id: `${username} (${client})` };
  if (count === undefined) return clientItem(client, note);
  return { id: `${client} (${formatInteger(count)})`, note, href: link('clients', { q: client.slice(0, -1) }) };
}

const clientItem = (id: string, note: string): FlowItem =>
  id === '' ? { id: SERVER, note } : { id, note, href: link('clients', { id }) };

const moreItem = ({ clientCount: count, messagesPerSecond: rate }: MessageFlow['otherPublishers']): FlowItem => ({
  id: `${plural(count, 'more', 'more')}`,
  note: `${formatCompact(rate)}/s`,
  href: link('clients'),
});

/** The example diagram that is shown before anything is published. */
export const EXAMPLE: Picture = {
  columns: [
    [
      { id: 'a sensor', note: 'publishes' },
      { id: 'an application', note: 'publishes' },
    ],
    [{ id: 'a topic', note: '' }],
    [
      { id: 'connected', note: 'delivered' },
      { id: 'offline', note: 'queued', outcome: 'waits' },
      { id: 'too slow', note: 'dropped', outcome: 'lost' },
    ],
  ],
  bands: [
    [
      { from: 'a sensor', to: 'a topic', rate: 2, outcome: 'arrives' },
      { from: 'an application', to: 'a topic', rate: 1, outcome: 'arrives' },
    ],
    [
      { from: 'a topic', to: 'connected', rate: 3, outcome: 'arrives' },
      { from: 'a topic', to: 'offline', rate: 1, outcome: 'waits' },
      { from: 'a topic', to: 'too slow', rate: 1, outcome: 'lost' },
    ],
  ],
};
