// Every callback of an application does ordinary things to the broker, under traffic on real sockets. A seed repeats its
// choices, but not their timing. SEEDS=17:100 runs 100 seeds from 17 on.
//
// Jest fails a test on an uncaught exception or an unhandled rejection.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { AssertionFailure } from '@robustmq/stdx/assert';
import { eventually, until } from '@robustmq/stdx/internal/waits';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { payloadBytes, RandomApplication, VICTIM_FILTERS } from '../support/random-application.js';
import { type Labelled, SocketDevice } from '../support/socket-device.js';

const [first = 1, count = 12] = (process.env['SEEDS'] ?? '1:12').split(':').map(Number);
const STEPS = 60;
const UNANSWERED_MAX = 20;
const STORED = ['data/#', 'app/#', 'state/#', 'will/#'];

/** The failed assertions, including those that the broker has caught. */
let assertions: unknown[];
let directory: string;
let stop: () => Promise<void>;

beforeEach(async () => {
  assertions = [];
  directory = await mkdtemp(join(tmpdir(), 'callbacks-'));
  Object.setPrototypeOf(
    AssertionFailure,
    class extends Error {
      constructor(message: string) {
        super(message);
        assertions.push(this.stack);
      }
    },
  );
});

afterEach(async () => {
  Object.setPrototypeOf(AssertionFailure, Error);
  await stop();
  await rm(directory, { recursive: true });
});

function drawDevices(prng: Prng) {
  const add = (length: number, name: string, options: (n: number) => Partial<SocketDevice['options']>) =>
    Array.from(
      { length },
      (_, n) => new SocketDevice(`${name}${n}`, { version: prng.pick([4, 5] as const), isClean: false, ...options(n) }),
    );
  const receiveMaximum = () => prng.pick([1, 2, 5, undefined]);
  return {
    bystanders: add(2, 'bystander', (n) => ({ isClean: n === 1, filters: n === 1 ? ['#'] : STORED, qos: 2 })),
    publishers: add(4, 'publisher', (n) => ({ isClean: n === 3 })),
    keepers: add(2, 'keeper', (n) => ({ filters: STORED, qos: n === 0 ? 1 : 2, receiveMaximum: receiveMaximum() })),
    members: add(2, 'member', () => ({ filters: ['$share/group/data/#'], receiveMaximum: receiveMaximum() })),
    victims: add(5, 'victim', (n) => ({
      isClean: n % 2 === 0,
      filters: ['own', ...[...VICTIM_FILTERS, ...(n % 2 === 0 ? ['live/#'] : [])].filter(() => prng.chance(0.5))],
      qos: prng.pick([0, 1, 1, 2] as const),
      receiveMaximum: receiveMaximum(),
    })),
  };
}

const keyOf = ({ topic, label }: Labelled) => `${topic} ${label}`;
const isStored = ({ topic }: Labelled) => !topic.startsWith('live/');
const isData = ({ topic }: Labelled) => topic.startsWith('data/');

function missing(owed: readonly Labelled[], received: readonly Labelled[]): string[] {
  const keys = new Set(received.map(keyOf));
  return owed.map(keyOf).filter((key) => !keys.has(key));
}

/** Returns the messages that have wrong bytes, follow a later one of their publisher and topic, or repeat at QoS 2. */
function faultsOf(received: readonly Labelled[]): string[] {
  const highest = new Map<string, number>();
  const seen = new Set<string>();
  return received.flatMap((message) => {
    const { topic, label, qos } = message;
    const [publisher, number] = label.split(':');
    if (label.includes('wrong bytes')) return `damaged: ${keyOf(message)}`;
    // A retained topic mixes QoS 0 and 1, of which only QoS 1 is queued and resent.
    if (!/^(data|app|live)\//.test(topic)) return [];
    if (seen.has(keyOf(message))) return qos === 2 && isStored(message) ? `repeated: ${keyOf(message)}` : [];
    seen.add(keyOf(message));
    const before = highest.get(`${publisher} ${topic}`) ?? -1;
    highest.set(`${publisher} ${topic}`, Math.max(before, Number(number)));
    return Number(number) < before ? `late: ${keyOf(message)}` : [];
  });
}

/** Returns the messages that follow the will of their connection. A stream has an order of its own. */
function overtakenByWills(received: readonly Labelled[], clientId: string): string[] {
  let ended = 0;
  return received.flatMap((message) => {
    const [publisher, number, connection] = message.label.split(':');
    if (publisher !== clientId || isData(message)) return [];
    if (number === 'will') ended = Number(connection);
    return number !== 'will' && Number(connection) <= ended ? keyOf(message) : [];
  });
}

const lastStates = (received: readonly Labelled[]) =>
  Object.fromEntries(
    received.filter(({ topic }) => topic.startsWith('state/')).map(({ topic, label }) => [topic, label]),
  );

it.each(Array.from({ length: count }, (_, n) => first + n))(
  'No callback crashes the broker, or loses or reorders a message: seed %i',
  async (seed) => {
    const prng = createPrng(seed);
    const { bystanders, publishers, keepers, members, victims } = drawDevices(prng);
    const [persistent, clean] = bystanders as [SocketDevice, SocketDevice];
    const touchable = [...publishers, ...keepers, ...members, ...victims];
    const devices = [...bystanders, ...touchable];
    const app = new RandomApplication(
      prng.fork('application'),
      touchable.map(({ clientId }) => clientId),
    );
    const dataPath = prng.chance(0.4) ? directory : undefined;
    stop = () => {
      for (const device of devices) device.drop();
      return app.close();
    };

    const connect = (device: SocketDevice) => {
      const { clientId, connections } = device;
      const payload = Buffer.from(`${clientId}:will:${connections + 1}`);
      const will = {
        topicName: `will/${clientId}`,
        payload,
        qos: prng.pick([0, 1, 2] as const),
        retain: prng.chance(0.3),
        properties: undefined,
      };
      device.connect(app.port, /publisher|victim/.test(clientId) ? will : undefined);
    };
    const areServed = () => {
      for (const device of devices) if (device.state === 'offline') connect(device);
      return devices.every(({ state, unanswered }) => state === 'ready' && unanswered === 0);
    };
    let sequence = 0;
    const publishSome = (device: SocketDevice) => {
      const messages = Array.from({ length: prng.pick([1, 1, 3, 8]) }, () => {
        const kind = prng.pick(['data', 'app', 'live', 'state']);
        const retain = kind === 'state';
        const qos = prng.pick(retain ? ([0, 1] as const) : ([0, 1, 1, 2] as const));
        const topic = retain ? `state/${prng.between(0, 2)}` : `${kind}/${device.clientId}/${qos}`;
        return {
          topic,
          label: `${device.clientId}:${sequence++}:${device.connections}`,
          qos,
          retain,
          bytes: payloadBytes(prng),
        };
      });
      device.publish(messages);
    };

    await app.start(dataPath);
    await until(areServed);
    app.isActive = true;
    for (let step = 0; step < STEPS && app.closed === undefined; step++) {
      app.mayClose = step > STEPS / 2;
      for (const device of publishers) if (device.state === 'ready' && prng.chance(0.7)) publishSome(device);
      if (prng.chance(0.3)) app.publishAny();
      const device = prng.pick(touchable);
      const victim = prng.pick(victims);
      if (prng.chance(0.1)) device.drop();
      else if (!publishers.includes(device) && prng.chance(0.12)) connect(device); // a takeover
      if (victim.state === 'ready' && prng.chance(0.15)) victim.subscribe([prng.pick(VICTIM_FILTERS)], 1);
      if (victim.state === 'ready' && prng.chance(0.15)) victim.unsubscribe([prng.pick(VICTIM_FILTERS)]);
      for (const other of touchable) if (other.state === 'offline' && prng.chance(0.6)) connect(other);
      await new Promise(setImmediate);
      await until(() =>
        publishers.every(
          ({ state, unanswered }) => state === 'offline' || (state === 'ready' && unanswered < UNANSWERED_MAX),
        ),
      );
    }
    app.mayClose = false;
    const wasClosed = app.closed !== undefined;
    await app.closed;
    app.isActive = false;

    if (wasClosed && dataPath !== undefined) {
      for (const device of devices) device.drop();
      await app.start(dataPath);
    }
    if (app.closed === undefined) {
      await until(areServed);
      const acknowledged = [...publishers.flatMap((device) => device.acknowledged), ...app.confirmed];
      expect(acknowledged.length).toBeGreaterThan(20);
      await eventually(
        () => {
          areServed();
          for (const { received } of [persistent, ...keepers])
            expect(missing(acknowledged.filter(isStored), received)).toEqual([]);
          expect(
            missing(
              acknowledged.filter(isData),
              members.flatMap(({ received }) => received),
            ),
          ).toEqual([]);
          expect(missing(acknowledged.filter(isData), app.worked)).toEqual([]);
          if (wasClosed) return;
          for (const received of [clean.received, app.listened]) expect(missing(acknowledged, received)).toEqual([]);
          for (const { clientId, received } of [...keepers, ...members])
            expect(
              missing(
                app.sentDirectly.filter((sent) => sent.clientId === clientId),
                received,
              ),
            ).toEqual([]);
        },
        { intervalMs: 10 },
      );
    }
    if (!wasClosed) {
      expect(bystanders.map(({ connections }) => connections)).toEqual([1, 1]);
      const late = new SocketDevice('late', { version: 4, isClean: true, filters: ['state/#'], qos: 0 });
      devices.push(late);
      late.connect(app.port);
      // A client may end with another value, because QoS 0 overtakes the messages that wait in its queue.
      await eventually(() => expect(lastStates(app.listened)).toEqual(lastStates(late.received)), { intervalMs: 10 });
      expect(overtakenByWills(clean.received, 'publisher3')).toEqual([]); // the others resend on later connections
    }
    // A restart ends the clean session and the listener, so their successors may get a resent message again.
    for (const { received } of [persistent, ...keepers, ...(wasClosed ? [] : [clean, { received: app.listened }])])
      expect(faultsOf(received)).toEqual([]);

    app.isActive = true; // callbacks also act during the shutdown
    await app.close();
    app.isActive = false;
    expect([...assertions, ...app.errors]).toEqual([]);
  },
);
