// Converts the server's flow data to the model of the flow diagram.
import { signal } from '@preact/signals';
import type { Fate, FlowBand, FlowItem, Flow as Picture } from '../charts/flow-layout.js';
import { plural, short, whole } from '../format.js';
import type { ClientState, Flow } from './api-types.js';
import { listen } from './live-stream.js';
import { link } from './router.js';

/** The latest flow from the live stream, for the filter that the current page requested. */
export const flow = signal<Flow | undefined>();
listen({
  flow: (now) => {
    flow.value = now;
  },
});

const FATES: Readonly<Record<ClientState, Fate>> = { now: 'arrives', slow: 'waits', away: 'waits', losing: 'lost' };
const NOBODY = 'nobody receives it yet';

/** The label for messages with an empty client id, which the dashboard and hooks publish. */
const SERVER: FlowItem['id'] = 'dashboard or API';

export function pictureOf(flow: Flow): Picture {
  const isOne = flow.filter !== '#';
  const middleOf = (path: string): string => {
    const branch = path.replace(/\/#$/, '');
    return (isOne ? branch.slice(branch.lastIndexOf('/') + 1) : branch) || '(no name)';
  };
  const publishers = flow.publishers.map(publisherItem);
  const publisherIds = new Map(flow.publishers.map((one) => [one.client, publisherItem(one).id]));
  const topics = flow.topics.map(
    ({ path, rate }): FlowItem => ({
      id: middleOf(path),
      note: `${short(rate)}/s`,
      href: link('topics', { name: path.replace(/\/#$/, '') }),
    }),
  );
  const receivers = flow.receivers.map(
    (one): FlowItem => ({
      ...clientItem(one.client, one.say ?? `${short(one.rate)}/s`),
      fate: fateOf(one),
    }),
  );
  const morePublishers = moreItem(flow.morePublishers);
  const moreReceivers = moreItem(flow.moreReceivers);
  const fates = new Map<string | null, Fate>(flow.receivers.map((one) => [one.client, fateOf(one)]));
  const left = flow.published.map(
    ({ client, path, rate }): FlowBand => ({
      from: client === null ? morePublishers.id : (publisherIds.get(client) ?? client),
      to: middleOf(path),
      rate,
      fate: 'arrives',
    }),
  );
  const right = flow.received.map(({ path, client, rate }): FlowBand => {
    return { from: middleOf(path), to: client ?? moreReceivers.id, rate, fate: fates.get(client) ?? 'arrives' };
  });
  return {
    columns: [
      [...publishers, ...(flow.morePublishers.count > 0 ? [morePublishers] : [])],
      topics,
      [...receivers, ...(flow.moreReceivers.count > 0 ? [moreReceivers] : []), ...(right.length === 0 ? [nobody] : [])],
    ],
    bands: [
      left,
      right.length > 0
        ? right
        : flow.topics.map(({ path, rate }) => ({ from: middleOf(path), to: NOBODY, rate, fate: 'nobody' })),
    ],
  };
}

const nobody: FlowItem = { id: NOBODY, note: '' };

const fateOf = ({ state, isDiscarded }: Flow['receivers'][number]): Fate => (isDiscarded ? 'lost' : FATES[state]);

/** One client, or a group of clients whose ids share a prefix. */
function publisherItem({ client, rate, count }: Flow['publishers'][number]): FlowItem {
  const note = `${short(rate)}/s`;
  if (count === undefined) return clientItem(client, note);
  return { id: `${client} (${whole(count)})`, note, href: link('clients', { q: client.slice(0, -1) }) };
}

const clientItem = (id: string, note: string): FlowItem =>
  id === '' ? { id: SERVER, note } : { id, note, href: link('clients', { id }) };

const moreItem = ({ count, rate }: Flow['morePublishers']): FlowItem => ({
  id: `${plural(count, 'more', 'more')}`,
  note: `${short(rate)}/s`,
  href: link('clients'),
});

/** The example diagram that is shown before anything is published. */
export const EXAMPLE: Picture = {
  columns: [
    [
      { id: 'a sensor', note: 'publishes' },
      { id: 'a program', note: 'publishes' },
    ],
    [{ id: 'a topic', note: '' }],
    [
      { id: 'connected', note: 'gets it' },
      { id: 'away', note: 'it waits', fate: 'waits' },
      { id: 'too slow', note: 'loses it', fate: 'lost' },
    ],
  ],
  bands: [
    [
      { from: 'a sensor', to: 'a topic', rate: 2, fate: 'arrives' },
      { from: 'a program', to: 'a topic', rate: 1, fate: 'arrives' },
    ],
    [
      { from: 'a topic', to: 'connected', rate: 3, fate: 'arrives' },
      { from: 'a topic', to: 'away', rate: 1, fate: 'waits' },
      { from: 'a topic', to: 'too slow', rate: 1, fate: 'lost' },
    ],
  ],
};
