// Tests the bootstrap protocol with founders that crash and lose their disks.

import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { bootstrapCluster } from '../src/bootstrap-cluster.js';
import { Bootstrap } from '../src/driver/bootstrap.js';
import { type Introduction, introductionOf } from '../src/driver/bootstrap-handshake.js';
import { IdentityFile } from '../src/driver/node-identity.js';
import { PeerIncarnations } from '../src/driver/peer-incarnations.js';
import { MetaError } from '../src/errors.js';

const FOUNDERS = [1, 2, 3];

class Founder {
  readonly id: number;
  readonly #prng: Prng;
  #disk: SimDisk;
  #lives = 0;
  founding!: Bootstrap; // set by boot(), which comes first
  file!: IdentityFile; // likewise

  constructor(id: number, prng: Prng) {
    this.id = id;
    this.#prng = prng;
    this.#disk = new SimDisk(prng.fork('disk'));
  }

  async boot(founders: readonly number[] = FOUNDERS): Promise<void> {
    const prng = this.#prng.fork(`life ${this.#lives++}`);
    await this.#disk.makeDirectory('/data');
    this.file = await IdentityFile.open(this.#disk, { directory: '/data', cluster: 'c', node: this.id, prng });
    this.founding = new Bootstrap(this.file, founders, nullLogger);
    await this.founding.start();
  }

  async crash(): Promise<void> {
    this.#disk.crash();
    await this.boot();
  }

  async wipe(): Promise<void> {
    this.#disk = new SimDisk(this.#prng.fork(`disk ${this.#lives}`));
    await this.boot();
  }

  /** As on a real network, an introduction may be stale when it arrives. */
  async asks(other: Founder, said: Introduction = this.founding.introduction): Promise<void> {
    await other.founding.handleIntroduction(said);
    await this.founding.handleIntroduction(other.founding.introduction);
  }
}

async function three(seed: number | string): Promise<Founder[]> {
  const founders = FOUNDERS.map((id) => new Founder(id, createPrng(`${seed} ${id}`)));
  for (const founder of founders) await founder.boot();
  return founders;
}

async function allAsk(founders: readonly Founder[], rounds: number): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    for (const a of founders) for (const b of founders) if (a !== b) await a.asks(b);
  }
}

const states = (founders: readonly Founder[]) => founders.map(({ founding }) => founding.state.state);

describe('founders', () => {
  it('bootstrap one cluster only after all have reached each other', async () => {
    const [one, two, three_] = (await three('meet')) as [Founder, Founder, Founder];
    await allAsk([one, two], 3);
    expect(states([one, two])).toEqual(['meeting', 'meeting']);
    expect(one.founding.waitingFor()).toEqual([
      'node 2 (which has not reached all its peers yet)',
      'node 3 (not reached yet)',
    ]);
    await allAsk([one, two, three_], 3);
    expect(states([one, two, three_])).toEqual(['founded', 'founded', 'founded']);
    expect(new Set([one, two, three_].map(({ file }) => file.identity.clusterId)).size).toBe(1);
    for (const { id, file } of [one, two, three_]) {
      expect(three_.file.identity.founders.get(id)).toBe(file.identity.incarnation);
    }
  });

  it('do not bootstrap with different peer lists, and report the difference', async () => {
    const [one, two] = (await three('lists')) as [Founder, Founder, Founder];
    await two.boot([1, 2]);
    await allAsk([one, two], 3);
    expect(one.founding.waitingFor()[0]).toContain('its list of peers is 1, 2, here it is 1, 2, 3');
  });

  it('accept a founder that lost its disk before the agreement', async () => {
    const all = await three('early');
    await allAsk(all.slice(0, 2), 2);
    await all[1]?.wipe();
    await allAsk(all, 4);
    expect(states(all)).toEqual(['founded', 'founded', 'founded']);
  });

  it('accept no other incarnation once they have agreed, with or without a cluster', async () => {
    const [one, two, three_] = (await three('agreed')) as [Founder, Founder, Founder];
    await two.asks(one);
    await two.asks(three_);
    expect(two.founding.introduction.standing).toBe('agreed');
    const before = two.file.identity.founders.get(3);
    await three_.wipe();
    await three_.asks(two);
    expect(two.file.identity.founders.get(3)).toBe(before);
    expect(three_.founding.state).toMatchObject({ state: 'refused', error: { code: 'WRONG_INCARNATION' } });
    await two.crash();
    expect(two.founding.waitingFor().join()).toContain('node 3');
  });

  it('reject a node that lost its disk after bootstrap, with advice on rejoining', async () => {
    const all = await three('late');
    await allAsk(all, 4);
    const [one, two, three_] = all as [Founder, Founder, Founder];
    await three_.wipe();
    await allAsk([one, two, three_], 3);
    expect(three_.founding.state).toMatchObject({ state: 'refused', error: { code: 'WRONG_INCARNATION' } });
    const known = new PeerIncarnations(one.file, () => undefined);
    await expect(known.learn(3, three_.file.identity.incarnation)).rejects.toMatchObject({
      code: 'WRONG_INCARNATION',
      message: expect.stringContaining('meta.join'),
    });
    // The rejection holds even if no other founder is reachable.
    await three_.crash();
    await three_.founding.start();
    expect(three_.founding.state.state).toBe('meeting');
  });

  it('do not bootstrap next to an existing cluster', async () => {
    const [one] = (await three('beside')) as [Founder];
    const alone = new Founder(2, createPrng('alone'));
    await alone.boot([2]);
    expect(alone.founding.state.state).toBe('founded');
    await one.founding.handleIntroduction(introductionOf(alone.file, []));
    expect(one.founding.state).toMatchObject({
      state: 'refused',
      error: { code: 'ALREADY_FOUNDED', message: expect.stringContaining('meta.join') },
    });
  });

  it('log the missing founders on each change and every 30 seconds', async () => {
    const clock = new ManualClock();
    const [one, two] = (await three('said')) as [Founder, Founder, Founder];
    const lines: string[] = [];
    const logger = { ...nullLogger, info: (fields: object | string) => void lines.push(JSON.stringify(fields)) };
    let reachable = false;
    const waiting = bootstrapCluster({
      founding: one.founding,
      self: 1,
      meet: async (peer) => {
        if (peer === 2 && reachable) return two.founding.introduction;
        throw new MetaError('UNAVAILABLE', 'not there');
      },
      clock,
      logger,
      timeoutMs: 600_000,
      signal: undefined,
      addressOf: (node) => `host:${node}`,
    });
    const ended = expect(waiting).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining('3 at host:3'),
    });
    for (let seconds = 0; seconds < 300; seconds++) await clock.advanceAndSettle(1_000);
    expect(lines.length).toBeLessThanOrEqual(11);
    expect(new Set(lines)).toEqual(new Set(['{"waitingFor":"node 2 (not reached yet), node 3 (not reached yet)"}']));
    reachable = true;
    for (let seconds = 0; seconds < 302; seconds++) await clock.advanceAndSettle(1_000);
    expect(lines.length).toBeLessThanOrEqual(22);
    expect(lines.at(-1)).toContain('node 2 (which has not reached all its peers yet), node 3 (not reached yet)');
    await ended;
  });

  it('immediately log which peer rejects them, and why', async () => {
    const clock = new ManualClock();
    const [one, two] = (await three('refused')) as [Founder, Founder, Founder];
    const lines: string[] = [];
    const logger = { ...nullLogger, info: (fields: object | string) => void lines.push(JSON.stringify(fields)) };
    let isWrong = true;
    const waiting = bootstrapCluster({
      founding: one.founding,
      self: 1,
      meet: async (peer) => {
        if (peer === 3) throw new MetaError('UNAVAILABLE', 'not there');
        if (isWrong) throw new MetaError('UNAUTHENTICATED', 'the shared secret is wrong');
        return two.founding.introduction;
      },
      clock,
      logger,
      timeoutMs: 60_000,
      signal: undefined,
      addressOf: (node) => `host:${node}`,
    });
    const ended = expect(waiting).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    for (let seconds = 0; seconds < 3; seconds++) await clock.advanceAndSettle(1_000);
    expect(lines).toEqual(['{"waitingFor":"node 2 (the shared secret is wrong), node 3 (not reached yet)"}']);
    isWrong = false;
    for (let seconds = 0; seconds < 60; seconds++) await clock.advanceAndSettle(1_000);
    expect(lines[1]).toContain('node 2 (which has not reached all its peers yet)');
    await ended;
  });

  // All founders create one cluster, despite lost, delayed and duplicated messages.
  it.each(Array.from({ length: 60 }, (_, seed) => seed))('never bootstrap two clusters (seed %d)', async (seed) => {
    const prng = createPrng(`founding ${seed}`);
    const founders = await three(seed);
    const late: Introduction[] = [];
    const clusters = new Map<string, string>();
    for (let step = 0; step < 150; step++) {
      const [a, b] = [prng.pick(founders), prng.pick(founders)];
      const { founding, file } = a;
      if (a === b) {
        if (prng.chance(0.2)) await a.crash();
        else if (prng.chance(0.4)) await a.wipe();
        continue;
      }
      late.push(founding.introduction);
      const old = late.filter(({ node }) => node === a.id);
      const how = prng.pick(['late', 'one-way', 'both ways', 'both ways', 'both ways'] as const);
      if (how === 'late') await b.founding.handleIntroduction(prng.pick(old));
      else if (how === 'one-way') await b.founding.handleIntroduction(founding.introduction);
      else await a.asks(b);
      for (const { file: each } of founders) {
        const { clusterId, founders: met, incarnation, node } = each.identity;
        if (clusterId === undefined) continue;
        clusters.set(clusterId, JSON.stringify([...met].sort(([x], [y]) => x - y)));
        expect(met.get(node)).toBe(incarnation);
      }
      expect(file.identity.node).toBe(a.id);
      // A second cluster is possible only if all three nodes were wiped.
      const all = [...clusters.values()].flatMap((met) =>
        (JSON.parse(met) as [number, string][]).map(([, inc]) => inc),
      );
      expect(new Set(all).size).toBe(all.length);
    }
  });
});
