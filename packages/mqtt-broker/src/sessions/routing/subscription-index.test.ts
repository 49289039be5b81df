import { describe, expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import fc from 'fast-check';
import type { QoS } from '../../protocol/packets.js';
import { topicMatches } from '../../protocol/topic-filter.js';
import { createShareStrategy, type ShareMember } from './share-strategy.js';
import { NO_SLOT } from './subscription.js';
import { type Subscription, SubscriptionIndex } from './subscription-index.js';

class Session implements ShareMember {
  readonly clientId: string;
  readonly canTakeMessage = true;
  readonly inflightCount = 0;
  readonly lifetime: 'transient' | 'durable' = 'transient';
  slot = NO_SLOT;
  asked = 0;
  #isLocal = true;
  constructor(clientId: string) {
    this.clientId = clientId;
  }
  get isLocal() {
    this.asked++;
    return this.#isLocal;
  }
  set isLocal(value) {
    this.#isLocal = value;
  }
}

const newIndex = (cachedReceiversMax?: number) =>
  new SubscriptionIndex<Session>({
    ...(cachedReceiversMax === undefined ? {} : { cachedReceiversMax }),
    strategyFor: () => createShareStrategy('round_robin', createPrng(1)),
  });

function to(session: Session, options: Partial<Subscription<Session>> = {}): Subscription<Session> {
  return { session, qos: 0, noLocal: false, retainAsPublished: false, subscriptionIdentifier: undefined, ...options };
}

const a = new Session('a');
const b = new Session('b');

describe('a match', () => {
  it('[MQTT-3.3.4-2] [MQTT-3.3.4-3] [MQTT-3.3.4-4] merges the filters of one session', () => {
    const index = newIndex();
    index.add('t/#', to(a, { qos: 0, subscriptionIdentifier: 1 }));
    index.add('t/+', to(a, { qos: 2, subscriptionIdentifier: 2, retainAsPublished: true }));
    index.add('t/1', to(a, { qos: 1, subscriptionIdentifier: 1 }));
    index.add('#', to(b, { qos: 1 }));
    const { receivers } = index.match('t/1');
    expect(receivers).toHaveLength(2);
    const forA = receivers.find(({ session }) => session === a);
    expect(forA).toMatchObject({ qos: 2, retainAsPublished: true });
    // Identifier 1 comes twice, because two subscriptions have it (§3.3.4).
    expect([...(forA?.subscriptionIdentifiers ?? [])].sort()).toEqual([1, 1, 2]);
    expect(receivers.find(({ session }) => session === b)).toMatchObject({
      qos: 1,
      subscriptionIdentifiers: undefined,
    });
  });

  it('[MQTT-3.8.3-3] leaves the publisher out of its no-local subscriptions only', () => {
    const index = newIndex();
    index.add('t', to(a, { noLocal: true, qos: 2, subscriptionIdentifier: 1 }));
    expect(index.match('t').receivers[0]?.toPublisher).toBeUndefined();
    index.add('#', to(a, { noLocal: true }));
    expect(index.match('t').receivers[0]?.toPublisher).toBeUndefined();
    index.add('+', to(a, { qos: 1, subscriptionIdentifier: 3 }));
    const [receiver] = index.match('t').receivers;
    expect(receiver).toMatchObject({ qos: 2 });
    expect(receiver?.toPublisher).toMatchObject({ qos: 1, subscriptionIdentifiers: [3] });
    index.add('t', to(a, { qos: 2 }));
    index.remove('#', a);
    expect(index.match('t').receivers[0]?.toPublisher).toBe(index.match('t').receivers[0]);
  });

  it('[MQTT-3.8.4-3] replaces a subscription to the same filter', () => {
    const index = newIndex();
    expect(index.add('t', to(a, { qos: 2, subscriptionIdentifier: 1 }))).toBe('added');
    expect(index.add('t', to(a, { qos: 1 }))).toBe('replaced');
    expect(index.match('t').receivers).toMatchObject([{ qos: 1, subscriptionIdentifiers: undefined }]);
    expect(index.size).toBe(1);
    expect(index.remove('t', b)).toBe(false);
    expect(index.remove('t', a)).toBe(true);
    expect(index.remove('t', a)).toBe(false);
    expect(index.match('t').isEmpty).toBe(true);
    expect(index.size).toBe(0);
  });

  it('returns share groups separately from sessions', () => {
    const index = newIndex();
    index.add('t', to(a));
    const name = { group: 'g', filter: 't/#' };
    expect(index.addShared(name, to(a))).toBe('added');
    expect(index.addShared(name, to(a, { qos: 1 }))).toBe('replaced');
    expect(index.addShared({ group: 'h', filter: 't/#' }, to(b))).toBe('added');
    expect(index.addShared({ group: 'g', filter: '+' }, to(b))).toBe('added');
    const { receivers, groups } = index.match('t');
    expect(receivers).toHaveLength(1);
    expect(groups.map(({ group, filter }) => `${group} ${filter}`).sort()).toEqual(['g +', 'g t/#', 'h t/#']);
    expect(index.removeShared(name, b)).toBe(false);
    expect(index.removeShared(name, a)).toBe(true);
    expect(index.match('t').groups).toHaveLength(2);
    expect(index.size).toBe(3);
  });
});

describe('a result', () => {
  it('stays the same object until a subscription changes that could match', () => {
    const index = newIndex();
    index.add('plant/1/temp', to(a));
    const result = index.match('plant/1/temp');
    result.attachment = 'mine';
    index.add('plant/2/temp', to(a)); // another topic
    index.add('plant/2/#', to(a)); // another second level
    index.add('office/+/temp', to(a)); // another first level
    expect(index.match('plant/1/temp')).toBe(result);
    index.add('plant/+/temp', to(b));
    const next = index.match('plant/1/temp');
    expect(next).not.toBe(result);
    expect(next.attachment).toBeUndefined();
    expect(next.receivers).toHaveLength(2);
  });

  it.each(['t', '#', '+', 't/#', 't/u', 't/+', '+/u', 't/u/#'])('is recomputed when %s changes', (filter) => {
    const index = newIndex();
    const name = filter === 't' || filter === '+' ? 't' : 't/u';
    expect(index.match(name).isEmpty).toBe(true);
    index.add(filter, to(a));
    expect(index.match(name).receivers).toHaveLength(1);
    index.remove(filter, a);
    expect(index.match(name).isEmpty).toBe(true);
    index.addShared({ group: 'g', filter }, to(a));
    expect(index.match(name).groups).toHaveLength(1);
    index.removeShared({ group: 'g', filter }, a);
    expect(index.match(name).isEmpty).toBe(true);
  });

  it('is cached for a bounded number of topics', () => {
    const index = newIndex(1600);
    for (let i = 0; i < 1000; i++) expect(index.match(`t/${i}`).isEmpty).toBe(true);
    expect(index.cachedTopics).toBeLessThanOrEqual(100);
    const hot = index.match('hot');
    for (let i = 0; i < 1000; i++) {
      index.match(`u/${i}`);
      expect(index.match('hot')).toBe(hot);
    }
  });

  it('is weighted by its receivers against that bound, and is cached even if it alone exceeds it', () => {
    const index = newIndex(1000);
    for (let i = 0; i < 300; i++) index.add('wide/#', to(new Session(`c${i}`)));
    for (let i = 0; i < 700; i++) index.add('wider/#', to(new Session(`d${i}`)));
    for (let i = 0; i < 100; i++) index.match(`wide/${i}`);
    expect(index.cachedTopics).toBeLessThanOrEqual(2);
    const wider = index.match('wider/1');
    expect(index.match('wider/1')).toBe(wider);
  });

  it('shares its receiver list with other topics if a single filter matches', () => {
    const index = newIndex();
    index.add('#', to(a));
    index.add('#', to(b));
    expect(index.match('t').receivers).toBe(index.match('u').receivers);
    index.remove('#', a);
    expect(index.match('t').receivers.map(({ session }) => session)).toEqual([b]);
  });
});

describe('a filter with many subscribers', () => {
  it('lists the connected sessions, and visits no others when one connects, disconnects or changes', () => {
    const index = newIndex();
    const sessions = Array.from({ length: 1000 }, (_, i) => new Session(`c${i}`));
    for (const session of sessions) {
      session.isLocal = false;
      index.add('all/#', to(session));
    }
    const here = () => index.match('all/x').receivers.map(({ session, qos }) => `${session.clientId} ${qos}`);
    const link = (session: Session, isLocal: boolean) => {
      session.isLocal = isLocal;
      index.recordLink(session);
    };
    for (const session of sessions) session.asked = 0;
    const [first, second, third] = sessions as [Session, Session, Session]; // there are a thousand
    expect(index.match('all/x').isEmpty).toBe(false);
    expect(here()).toEqual([]);
    link(second, true);
    link(third, true);
    expect(here()).toEqual(['c1 0', 'c2 0']);
    index.add('all/#', to(second, { qos: 1 }));
    index.add('all/+', to(third, { qos: 2 }));
    expect(here()).toEqual(['c1 1', 'c2 2']);
    index.remove('all/#', first); // the last one takes its place
    link(second, false);
    link(sessions.at(-1) as Session, true);
    expect(here()).toEqual(['c999 0', 'c2 2']);
    expect(sessions.reduce((sum, { asked }) => sum + asked, 0)).toBeLessThan(5);
  });

  it('has messages stored for offline sessions that need them', () => {
    const index = newIndex();
    const durable = Object.assign(new Session('d'), { lifetime: 'durable' as const });
    index.add('t', to(a, { qos: 1 }));
    index.add('t', to(durable, { qos: 0 }));
    expect(index.match('t').isStored).toBe(false);
    index.add('t', to(durable, { qos: 1 }));
    expect(index.match('t').isStored).toBe(true);
    index.remove('t', durable);
    expect(index.match('t').isStored).toBe(false);
  });
});

const FILTERS = [
  '#',
  '+',
  'a',
  'b',
  'a/#',
  'a/+',
  '+/b',
  'a/b',
  'a/b/#',
  'a/b/c',
  '+/+/c',
  'a/+/c',
  '$s/#',
  '$s/+',
  '__proto__',
  '__proto__/#',
];
const NAMES = ['a', 'b', 'a/b', 'a/b/c', 'b/b', '$s', '$s/x', '__proto__', '__proto__/x', 'a/'];

interface Step {
  readonly kind: 'add' | 'remove' | 'match';
  readonly filter: string;
  readonly who: number;
  readonly qos: QoS;
  readonly noLocal: boolean;
}

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    kind: fc.constantFrom('add' as const, 'add' as const, 'remove' as const, 'match' as const),
    filter: fc.constantFrom(...FILTERS),
    who: fc.nat({ max: 3 }),
    qos: fc.constantFrom<QoS>(0, 1, 2),
    noLocal: fc.boolean(),
  }),
  { maxLength: 60 },
);

/** Computes the expected result from the list of all subscriptions. */
function expectedFor(model: Map<string, Subscription<Session>>, name: string) {
  const bySession = new Map<Session, Subscription<Session>[]>();
  for (const [key, subscription] of model) {
    if (!topicMatches(key.slice(2), name)) continue;
    bySession.set(subscription.session, [...(bySession.get(subscription.session) ?? []), subscription]);
  }
  const qosOf = (list: readonly Subscription<Session>[]) => Math.max(...list.map(({ qos }) => qos));
  return [...bySession].map(([session, list]) => {
    const foreign = list.filter(({ noLocal }) => !noLocal);
    return [session.clientId, qosOf(list), foreign.length === 0 ? 'nothing' : qosOf(foreign)];
  });
}

describe('SubscriptionIndex', () => {
  // [MQTT-3.3.2-3]
  it('gives the same results as a list of all subscriptions, with any changes and caching in between', () => {
    fc.assert(
      fc.property(steps, (steps) => {
        const sessions = [0, 1, 2, 3].map((who) => new Session(`c${who}`));
        const index = newIndex(8);
        const model = new Map<string, Subscription<Session>>();
        for (const { kind, filter, who, qos, noLocal } of steps) {
          const session = sessions[who] as Session; // the index is 0 to 3
          const key = `${who} ${filter}`;
          if (kind === 'add') {
            const subscription = to(session, { qos, noLocal });
            index.add(filter, subscription);
            model.set(key, subscription);
          } else if (kind === 'remove') expect(index.remove(filter, session)).toBe(model.delete(key));
          for (const name of NAMES) {
            const answer = index
              .match(name)
              .receivers.map(({ session, qos, toPublisher }) => [session.clientId, qos, toPublisher?.qos ?? 'nothing']);
            expect([name, answer.sort()]).toEqual([name, expectedFor(model, name).sort()]);
          }
        }
        expect(index.size).toBe(model.size);
      }),
      { numRuns: 150 },
    );
  });
});

it('the cache size of a result includes its topic name, which may have 65,535 bytes', () => {
  const index = newIndex();
  expect(index.match('x'.repeat(65_000)).weight).toBeGreaterThan(1000);
  expect(index.match('plant/1').weight).toBeLessThan(100);
});

it.each([900, 60_000])('the match cache holds at most 16 MiB of topic names with %d characters', (length) => {
  const index = newIndex();
  let mostTopics = 0;
  for (let topic = 0; topic * length < 20 * 2 ** 20; topic++) {
    index.match(`${topic}/`.padEnd(length, 'x'));
    mostTopics = Math.max(mostTopics, index.cachedTopics);
  }
  expect(mostTopics * length).toBeLessThanOrEqual(16 * 2 ** 20);
});

it('releases the cached results of wildcard subscribers that have left', () => {
  const index = newIndex();
  const live = index.match('other/topic');
  for (let i = 0; i < 100; i++) {
    const session = new Session(`c${i}`);
    index.add(`reply/+/${i}`, { session, qos: 0 } as Subscription<Session>);
    index.match(`reply/to/${i}`);
    index.remove(`reply/+/${i}`, session);
  }
  expect(index.cachedTopics).toBe(1);
  expect(index.match('other/topic')).toBe(live);
});
