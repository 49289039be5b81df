import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { assert } from '@robustmq/stdx/assert';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { KillableMeta } from '../testing/crash-simulating-stores.js';
import { BROKER_KEYS, decodeInstance, encodeInstance } from './broker-list.js';
import { BrokerMembership } from './broker-membership.js';

let clock: ManualClock;
let meta: MemoryMeta;
let first: BrokerMembership;

const settled = async () => {
  for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve));
};

/** `late` delays the watch events under a prefix until the promise resolves. */
async function join(node: number, late?: { readonly prefix: string; readonly until: Promise<void> }, overrides = {}) {
  const client = meta.connect();
  const watch: MetaClient['watch'] = async function* (selector, options) {
    for await (const batch of client.watch(selector, options)) {
      if (late !== undefined && Object(selector).prefix === late.prefix) await late.until;
      yield batch;
    }
  };
  const deps = {
    meta: { ...new KillableMeta(client), watch },
    sessionMeta: client,
    storages: [],
    clock,
    logger: nullLogger,
    onChange: () => {},
    onLost: () => {},
  };
  const place = { node, address: `node${node}` };
  const joined = await BrokerMembership.join(place, { ...deps, ...overrides });
  assert(joined, 'nothing else runs on the node');
  return joined;
}

function gate() {
  let open = () => {};
  const until = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { until, open };
}

beforeEach(async () => {
  clock = new ManualClock();
  meta = createMemoryMeta({ clock });
  first = await join(1);
});
afterEach(() => first.leave());

describe('a stopped broker', () => {
  it('is removed from the list even if the deletion of its slot arrives late', async () => {
    const ended = await join(2);
    const { until, open } = gate();
    const other = await join(3, { prefix: BROKER_KEYS.brokers, until });
    await ended.leave();
    await settled();
    expect(other.ended.map(({ epoch }) => epoch)).toEqual([ended.epoch]);
    expect(other.isListed(ended.epoch)).toBe(false);
    expect(other.all.map(({ node }) => node)).toEqual([1, 3]);
    open();
    await other.leave();
  });

  it.each([
    ['causes a warning if its eviction fails', false, 1],
    ['causes no warning if its eviction fails on a peer that has stopped too', true, 0],
  ])('%s', async (_name, hasStopped, warnings) => {
    await first.leave();
    const ended = await join(2);
    const { until, open } = gate();
    const fence = jest.fn(() => until.then(() => Promise.reject(new Error('the storage is closed'))));
    const warn = jest.fn();
    const storages = [{ claim: async () => {}, fence }];
    const other = await join(3, undefined, { storages, logger: { ...nullLogger, warn } });
    await ended.leave();
    await settled();
    expect(fence).toHaveBeenCalled();
    if (hasStopped) await other.leave();
    open();
    await settled();
    expect(warn).toHaveBeenCalledTimes(warnings);
    await other.leave();
  });

  it('keeps the loss time that the first peer recorded, even if another peer fences it before seeing that record', async () => {
    const { epoch } = await join(2);
    const { until, open } = gate();
    const other = await join(3, { prefix: BROKER_KEYS.epochs, until });
    await first.leave();
    const life = {
      key: BROKER_KEYS.epochs + epoch,
      value: encodeInstance({ node: 2, epoch, lostAtMs: 7, state: 'running' }),
    };
    const fence = { key: `${BROKER_KEYS.fences}2`, value: Buffer.from(String(epoch + 1)) };
    await meta.transact({
      when: [],
      then: [{ put: fence }, { put: life }, { delete: { key: `${BROKER_KEYS.brokers}2` } }],
    });
    await settled();
    const kept = await meta.get(life.key);
    expect(kept && decodeInstance(epoch, kept.value)).toMatchObject({ state: 'fenced', lostAtMs: 7 });
    open();
    await other.leave();
  });

  it('stops serving if the end of its instance arrives before the change of its slot', async () => {
    const { until, open } = gate();
    let heard: string[] = [];
    const ended = await join(
      2,
      { prefix: BROKER_KEYS.brokers, until },
      { onChange: () => heard.push('change'), onLost: () => heard.push('lost') },
    );
    heard = [];
    const { epoch } = ended;
    const life = encodeInstance({ node: 2, epoch, lostAtMs: undefined, state: 'fenced' });
    await meta.put(BROKER_KEYS.epochs + epoch, life);
    await settled();
    expect(heard).toEqual(['lost']);
    expect(ended.ended).toEqual([]); // a broker does not adopt its own sessions
    open();
    await ended.leave();
  });

  it('stays forgotten if its watch events arrive late', async () => {
    const ended = await join(2);
    const { until, open } = gate();
    const other = await join(3, { prefix: BROKER_KEYS.epochs, until });
    await ended.leave();
    await settled();
    await first.forget(ended.epoch);
    await settled();
    expect(await meta.get(BROKER_KEYS.epochs + ended.epoch)).toBeUndefined();
    open();
    await settled();
    expect(first.instances).toEqual([first.epoch, other.epoch]);
    await other.leave();
  });
});

it('writes once for changes made while an earlier write was in flight', async () => {
  const key = BROKER_KEYS.brokers + 1;
  const before = (await meta.get(key))?.version ?? 0;
  for (let looks = 0; looks < 100; looks++) first.report(new Map([[2, 'silent']]));
  await settled();
  expect((await meta.get(key))?.version).toBe(before + 1);
});

it('keeps its membership if the responses to its lease renewals are lost', async () => {
  const client = meta.connect();
  const { keepLeaseAlive } = client;
  client.keepLeaseAlive = async (...lease) => {
    await keepLeaseAlive.apply(client, lease);
    return await new Promise(() => {});
  };
  jest.spyOn(meta, 'connect').mockReturnValueOnce(client);
  const second = await join(2);
  for (let seconds = 0; seconds < 30; seconds++) await clock.advanceAndSettle(1_000);
  expect(first.peers.map(({ node }) => node)).toEqual([2]);
  await second.leave();
});

it('Of three brokers, the one that two cannot reach leaves, regardless of which reports first', async () => {
  const [second, third] = [await join(2), await join(3)];
  const silent = new Map([[first.epoch, 'silent' as const]]);
  const look = async (...who: readonly BrokerMembership[]) => {
    for (const one of who) one.report(silent);
    clock.advance(250);
    await settled();
  };
  await look(second);
  await look(second, third);
  expect(second.all).toHaveLength(3);
  for (let i = 0; i < 10; i++) await look(second, third);
  expect(second.all.map(({ node }) => node)).toEqual([2, 3]);
  for (const one of [second, third]) await one.leave();
});
