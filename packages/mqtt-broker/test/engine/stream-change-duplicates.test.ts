// A stream change must neither duplicate the messages that the broker publishes itself, nor make a replay skip any.

import { afterEach, describe, expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { Cluster, hold, type Life } from '../support/cluster-fixture.js';
import { durable, will } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const A = ['a logs/#'];
const B = ['b logs/#'];
const C = ['c logs/#'];

let cluster: Cluster;
let lives: Life[];
let streams: readonly string[];
let published = 0;

afterEach(() => cluster.close());

async function start(nodes: number, given: readonly string[]): Promise<Life> {
  cluster = new Cluster({}, nodes === 1 ? 'one' : 'many');
  streams = given;
  lives = [];
  for (let node = 1; node <= nodes; node++) lives.push(await cluster.start(node, { streams }));
  return first();
}

const first = () => lives[0] as Life;
const last = () => lives.at(-1) as Life;

async function reload(given: readonly string[]): Promise<void> {
  streams = given;
  await cluster.during(Promise.all(lives.map(({ engine }) => engine.streams.set(streams))), 100);
  await cluster.pass(1_000);
}

/** Kills the first node and starts it again. In a cluster, its sessions move to a peer. */
async function crash(): Promise<void> {
  cluster.kill(first());
  await cluster.pass(5_000);
  lives[0] = await cluster.start(first().node, { streams });
  await cluster.pass(3_000);
}

async function restartAll(given: readonly string[]): Promise<void> {
  streams = given;
  for (const life of lives) await cluster.stop(life);
  for (const [n, { node }] of lives.entries()) lives[n] = await cluster.start(node, { streams });
}

async function publish(payload: string, topic = 'logs/1', terms = {}): Promise<void> {
  const publisher = await cluster.connect(last(), { clientId: `p${published++}` });
  publisher.publish(topic, payload, { qos: 2, terms });
  await cluster.pass(100);
}

async function subscribeAndLeave(topicFilter: string): Promise<readonly string[]> {
  const reader = await cluster.connect(first(), durable('reader'));
  reader.subscribe(topicFilter, { qos: 2 });
  await cluster.pass(100);
  await cluster.during(reader.disconnect());
  return reader.payloads;
}

async function receive(): Promise<readonly string[]> {
  const reader = await cluster.connect(last(), durable('reader'));
  await cluster.pass(1_000);
  await cluster.during(reader.disconnect());
  return reader.payloads;
}

/** Storage applies the broker's idempotent appends, but the broker never learns of it. */
function loseResponses({ storage }: Life): void {
  const append = storage.append.bind(storage);
  storage.append = async (shard, records, options) => {
    const result = await append(shard, records, options);
    return options?.producer === undefined ? result : await new Promise(() => {});
  };
}

const SOURCES = {
  will: async (life: Life) => {
    const device = await cluster.connect(life, durable('device', { will: { ...will('once'), topicName: 'logs/1' } }));
    await cluster.during(device.drop());
  },
  'delayed message': () => publish('once', 'logs/1', { delaySeconds: 1 }),
};

describe.each([1, 3])('on %i brokers', (nodes) => {
  describe.each(Object.entries(SOURCES))('a %s', (_, send) => {
    it.each([
      ['added', [], A],
      ['removed', A, []],
      ['renamed', A, B],
    ])('arrives once if its broker dies while its stream is %s', async (_, before, after) => {
      const life = await start(nodes, before);
      await subscribeAndLeave('logs/#');
      loseResponses(life);
      await send(life);
      await cluster.pass(2_000);
      await reload(after);
      await crash();
      expect(lives.map(({ engine }) => engine.streams.status.pending)).toEqual(lives.map(() => undefined));
      expect(await receive()).toEqual(['once']);
    });

    it('does not wait for the former stream if no attempt can have stored it there', async () => {
      const { storage } = await start(nodes, A);
      await cluster.pass(60_000);
      await reload(B);
      await subscribeAndLeave('logs/#');
      const append = storage.append.bind(storage);
      storage.append = (shard, ...rest) => (shard.endsWith('0-a') ? new Promise(() => {}) : append(shard, ...rest));
      await send(first());
      await cluster.pass(2_000);
      expect(await receive()).toEqual(['once']);
    });

    it('is stored in the new stream if it becomes due right after the change', async () => {
      await start(nodes, A);
      await reload(B);
      await subscribeAndLeave('$replay/latest/logs/#');
      await send(first());
      await cluster.pass(2_000);
      expect(await receive()).toEqual(['once']);
    });
  });

  describe.each([
    ['reloads', reload],
    ['restarts', restartAll],
  ])('across %s, an offline replay', (_, change) => {
    it.each([
      ['is renamed', [B]],
      ['is renamed twice', [B, C]],
      ['is renamed and renamed back', [B, A, B]],
      ['passes its topics to another stream', [['a other/#', ...B]]],
      ['is widened, narrowed and renamed', [['a #'], ['a logs/+'], B]],
    ])('receives each message once and in order if its stream %s', async (_, steps) => {
      await start(nodes, A);
      await subscribeAndLeave('$replay/latest/logs/1');
      const sent = ['0'];
      await publish('0');
      for (const step of steps) {
        await change(step);
        await publish('unrelated', 'other/1');
        await publish(String(sent.push(`${sent.length}`) - 1));
      }
      await crash();
      expect(await receive()).toEqual(sent);
      await restartAll(streams);
      await publish('new');
      expect(await receive()).toEqual(['new']);
    });

    it('finishes a removed stream, and continues when a stream has its topics again', async () => {
      await start(nodes, A);
      await subscribeAndLeave('$replay/latest/logs/1');
      await publish('0');
      await change([]);
      await crash();
      expect(await receive()).toEqual(['0']);
      await change(B);
      await publish('1');
      expect(await receive()).toEqual(['1']);
    });

    it('starts in the streams that ended before it began, and does not repeat them', async () => {
      await start(nodes, A);
      await publish('old');
      await change(B);
      await publish('0');
      expect(await subscribeAndLeave('$replay/earliest/logs/1')).toEqual(['old', '0']);
      await change(A);
      await publish('1');
      await crash();
      expect(await receive()).toEqual(['1']);
    });

    it('does not apply its start offset to the next stream', async () => {
      await start(nodes, A);
      for (const payload of ['old', '0']) await publish(payload);
      expect(await subscribeAndLeave('$replay/offset-1/logs/1')).toEqual(['0']);
      await change(B);
      await publish('1');
      await crash();
      expect(await receive()).toEqual(['1']);
    });
  });
});

it('a delayed message waits while the brokers may append it to different shards', async () => {
  const oldest = await start(3, A);
  await subscribeAndLeave('logs/#');
  const stuck = last();
  stuck.engine.publish({ topicName: 'logs/0', payload: Buffer.from('0'), qos: 1, retain: false }).catch(() => {});
  let release = () => {};
  stuck.storage.appendsWaitFor = new Promise((resolve) => (release = resolve));
  await reload(B);
  const publisher = await cluster.connect(oldest, { clientId: 'publisher' });
  publisher.publish('logs/1', '1', { terms: { delaySeconds: 1 } });
  await cluster.pass(3_000);
  expect(await receive()).toEqual([]);
  release();
  await cluster.pass(3_000);
  expect(await receive()).toEqual(['0', '1']);
});

it('a replay finishes a renamed stream after its node has grown into a cluster', async () => {
  const alone = await start(1, A);
  await subscribeAndLeave('$replay/latest/logs/1');
  await publish('0');
  await reload(B);
  const { active } = alone.engine.streams.status;
  cluster.mode = 'many';
  await restartAll(B);
  lives.push(await cluster.start(2, { streams }));
  await publish('1');
  expect([await receive(), last().engine.streams.status.active]).toEqual([['0', '1'], active]);
});

// STREAM_SEEDS=1000 runs more seeds.
const SEEDS = Array.from({ length: Number(process.env['STREAM_SEEDS'] ?? 12) }, (_, seed) => seed);

it.each(SEEDS)(
  'a replay gets each message once, through overlapping changes, moves and kills (seed %i)',
  async (seed) => {
    const prng = createPrng(`${seed}`);
    await start(seed % 3 === 0 ? 1 : 3, A);
    await subscribeAndLeave('$replay/latest/logs/1');
    const [sent, readers]: [string[], ScriptedClient[]] = [[], []];
    const leave = () => cluster.during(readers.at(-1)?.disconnect() ?? Promise.resolve());
    let isOnline = false;
    let release = () => {};
    const steps = {
      change: async () => {
        streams = prng.pick([A, B, C, ['a logs/+'], ['a other/#', ...B], ['b other/#', ...A]]);
        for (const { engine } of lives) void engine.streams.set(streams);
      },
      publish: async () => {
        const payload = Buffer.from(String(sent.push(`${sent.length}`) - 1));
        const { engine } = prng.pick(lives);
        const both = ['other/1', 'logs/1'].map((topicName) =>
          engine.publish({ topicName, payload, qos: 1, retain: false }),
        );
        await cluster.during(Promise.all(both), 1);
      },
      lag: async () => {
        release();
        release = hold(prng.pick(lives), 'endsWaitFor');
      },
      move: async () => {
        release();
        if (isOnline) await leave();
        isOnline = prng.chance(0.6);
        if (isOnline) readers.push(await cluster.connect(prng.pick(lives), durable('reader')));
      },
      kill: async () => {
        release();
        if (isOnline) await leave();
        isOnline = false;
        await crash();
        lives.push(lives.shift() as Life);
      },
    };
    for (let count = 0; count < 60; count++) {
      await steps[
        prng.pick(['change', 'change', 'publish', 'publish', 'publish', 'lag', 'move', 'move', 'kill'] as const)
      ]();
      if (prng.chance(0.5)) await cluster.pass(prng.pick([0, 1, 600]));
    }
    release();
    if (isOnline) await leave();
    await cluster.pass(5_000);
    const received = [...readers.flatMap(({ payloads }) => payloads), ...(await receive())];
    expect(received.toSorted()).toEqual(sent.toSorted());
  },
);

it('a node that starts with other streams fences the brokers whose lease has ended before it reads the log ends', async () => {
  const partitioned = await start(3, A);
  await subscribeAndLeave('$replay/latest/logs/1');
  for (const life of lives.splice(1)) await cluster.stop(life);
  partitioned.meta.kill();
  await cluster.meta.delete({ key: 'mqtt/brokers/1' });
  // The partitioned broker appends while the starting node writes its plan.
  const acknowledged: string[] = [];
  const transact = cluster.meta.transact.bind(cluster.meta);
  cluster.meta.transact = async (request, ...rest) => {
    if (JSON.stringify(request.then).includes('default/streams"'))
      await partitioned.engine
        .publish({ topicName: 'logs/1', payload: Buffer.from('late'), qos: 1, retain: false })
        .then(
          () => acknowledged.push('late'),
          () => {},
        );
    return await transact(request, ...rest);
  };
  lives = [await cluster.start(2, { streams: B })];
  cluster.kill(partitioned);
  await publish('new');
  expect(await receive()).toEqual([...acknowledged, 'new']);
});
