import { describe, expect, it } from '@jest/globals';
import { planBalance } from '../cluster/writer-balance.js';
import type { LoadedRegistry } from '../registry/journal-metadata-store.js';
import { countReliable, type NodeView, placeReplacement, placeSegment, placeWriter } from './replica-placement.js';

const GB = 1024 ** 3;
const disk = (node: number) => ({ node, incarnation: `disk-${node}` });
const node = (id: number, change: Partial<NodeView> = {}): NodeView => ({
  replica: disk(id),
  standing: 'live',
  mode: 'serves',
  freeBytes: 100 * GB,
  open: 0,
  leads: 0,
  ...change,
});
const nodesOf = (replicas: readonly { node: number }[] | undefined) => replicas?.map(({ node: id }) => id);

describe('placement', () => {
  it('puts the writer first, and prefers free space, then lower load', () => {
    const nodes = [node(1), node(2, { leads: 9 }), node(3, { freeBytes: 50 * GB }), node(4), node(5)];
    expect(nodesOf(placeSegment(disk(1), nodes, 3))).toEqual([1, 4, 5]);
    expect(nodesOf(placeSegment(disk(1), nodes, 5))).toEqual([1, 4, 5, 2, 3]);
  });

  it('uses no dead node, and a draining node only if a quorum requires it', () => {
    const [dead, draining, full] = [{ standing: 'gone' }, { mode: 'drains' }, { freeBytes: GB }] as const;
    const nodes = [node(1), node(2, dead), node(3, draining), node(4, full)];
    expect(nodesOf(placeSegment(disk(1), nodes, 3))).toEqual([1, 4]);
    expect(nodesOf(placeSegment(disk(1), nodes, 4))).toEqual([1, 4, 3]);
    expect(placeSegment(disk(1), [...nodes, node(5, dead)], 6)).toBeUndefined();
    expect(nodesOf(placeSegment(disk(1), [node(1), node(2, dead), node(3, draining)], 3))).toEqual([1, 3]);
    expect(placeSegment(disk(1), [node(1), node(2, dead), node(3, dead)], 3)).toBeUndefined();
  });

  it('uses a disk that accepts no records only if a quorum requires it', () => {
    const [full, draining] = [{ full: true }, { mode: 'drains' }] as const;
    expect(nodesOf(placeSegment(disk(1), [node(1), node(2, full), node(3)], 3))).toEqual([1, 3]);
    expect(nodesOf(placeSegment(disk(1), [node(1), node(2, full), node(3, draining)], 3))).toEqual([1, 3]);
    expect(nodesOf(placeSegment(disk(1), [node(1), node(2, full)], 3))).toEqual([1, 2]);
  });

  it('relies on disks that are registered, live and not draining', () => {
    const nodes = [node(1), node(2, { standing: 'gone' }), node(3, { mode: 'drains' }), node(4)];
    expect(countReliable([disk(1), disk(2), disk(3), { node: 4, incarnation: 'replaced' }, disk(5)], nodes)).toBe(1);
  });

  it('chooses a single disk per node, by free space per open segment', () => {
    const second = (id: number, change: Partial<NodeView>) => node(id, { replica: other(id), ...change });
    const other = (id: number) => ({ node: id, incarnation: `other-${id}` });
    const nodes = [node(1), second(1, {}), node(2, { open: 3 }), second(2, { open: 1, freeBytes: 60 * GB }), node(3)];
    expect(placeSegment(disk(1), nodes, 3)).toEqual([disk(1), disk(3), other(2)]);
    expect(nodesOf(placeSegment(disk(1), nodes, 4))).toEqual([1, 3, 2]);
    const failed = [...nodes, node(4, { standing: 'gone' }), second(4, { freeBytes: GB })];
    expect(placeReplacement([disk(1), disk(2), disk(3)], failed)).toEqual(other(4));
  });

  it('moves a replica to a live node that has none, and replaces a writer with a replica holder', () => {
    const nodes = [node(1, { standing: 'gone' }), node(2, { leads: 3 }), node(3), node(4)];
    expect(placeReplacement([disk(1), disk(2), disk(3)], nodes)).toEqual(disk(4));
    expect(placeReplacement([disk(2), disk(3), disk(4)], nodes)).toBeUndefined();
    expect(placeWriter([disk(1), disk(2), disk(3)], nodes)).toEqual(disk(3));
    expect(placeWriter([disk(1), { node: 3, incarnation: 'old' }], nodes)).toBeUndefined();
  });

  it('balances writers, and moves a shard only to a node that has its open segment', () => {
    const written = (by: readonly number[], copies: readonly number[]): LoadedRegistry => {
      const config = { cleanup: 'keep' } as const;
      const shards = by.map((writer, uid) => ({
        revision: 1,
        record: {
          name: `s${uid}`,
          uid,
          config,
          epoch: 1,
          logStart: 0,
          replication: 3,
          writer: { node: writer, token: '' },
        },
      }));
      const open = { epoch: 1, state: 'open', base: 0, generation: 0, replicas: copies.map(disk) } as const;
      return { node: undefined, shards, segments: new Map(by.map((_, uid) => [uid, [open]])), tombstones: [] };
    };
    const targets = (loaded: LoadedRegistry, nodes: readonly NodeView[]) =>
      planBalance(loaded, nodes).map(({ to }) => to.node);
    const nodes = [node(1), node(2), node(3)];
    expect(targets(written([1, 1, 1, 1, 1, 1, 2, 2, 2], [1, 2, 3]), nodes)).toEqual([3, 3, 3]);
    expect(targets(written([1, 1, 2, 2, 3], [1, 2, 3]), nodes)).toEqual([]);
    expect(targets(written([1, 1, 1, 1, 1, 1], [1, 3]), nodes)).toEqual([3, 3, 3]);
    expect(targets(written([1, 1, 1, 1, 1, 1], [1, 3]), [node(1), node(3, { mode: 'drains' })])).toEqual([]);
  });
});

it('spreads the writers and replicas of partitions over added nodes, regardless of other shards', () => {
  const nodes = [1, 2, 3, 4, 5, 6].map((id) => node(id, { freeBytes: id * 100 * GB }));
  const shard = (name: string, writer: number) => ({ record: { name, replication: 3, writer: { node: writer } } });
  const partitions = [1, 1, 2, 2, 3, 3].map((writer, n) => shard(`jobs/${n + 1}-of-6`, writer));
  const idle = [4, 4, 5, 5, 6, 6].map((writer, n) => shard(`idle/${n}`, writer));
  const loaded = { shards: [...partitions, ...idle], segments: new Map() } as unknown as LoadedRegistry;
  const moves = new Map(planBalance(loaded, nodes).map(({ record, to }) => [record.name, to.node]));
  const writers = partitions.map(({ record }) => moves.get(record.name) ?? record.writer.node);
  expect(writers.toSorted()).toEqual([1, 2, 3, 4, 5, 6]);
  const replicas = writers.flatMap((writer) => nodesOf(placeSegment(disk(writer), nodes, 3, 'ring')));
  expect(replicas.toSorted().join('')).toBe('111222333444555666');
});

it('moves other shards before a private one', () => {
  const shards = ['t/session-log/1', 't/streams/a'].map((name) => ({
    record: { name, replication: 3, writer: { node: 1 } },
  }));
  const loaded = { shards, segments: new Map() } as unknown as LoadedRegistry;
  expect(planBalance(loaded, [node(1), node(2)], { toAnyNode: true }).map(({ record }) => record.name)).toEqual([
    't/streams/a',
  ]);
});
