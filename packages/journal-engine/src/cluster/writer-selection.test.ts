import { expect, it } from '@jest/globals';
import type { NodeView } from '../model/replica-placement.js';
import { selectWriter } from './writer-selection.js';

const diskOf = (node: number) => ({ node, incarnation: `disk-${node}` });
const replicas = [1, 2, 3].map(diskOf);

/** Returns the node that takes over the shard of node 1. The first three nodes each have a replica. */
function afterNode1(
  ...nodes: readonly ('roomy' | 'drains' | 'full' | 'hung' | 'gone' | 'cut' | 'misses')[]
): number | undefined {
  const views = nodes.map(
    (state, index): NodeView => ({
      replica: diskOf(index + 1),
      standing: state === 'gone' ? 'gone' : 'live',
      mode: state === 'drains' ? 'drains' : 'serves',
      leads: state === 'full' ? 0 : 1,
      freeBytes: 0,
      open: 1,
      full: state === 'full' || state === 'hung' || undefined,
      hangs: state === 'hung' ? 'before' : undefined,
      ...(state === 'cut' ? { isUnreached: true } : {}),
      ...(state === 'misses' ? { missesOthers: true } : {}),
    }),
  );
  return selectWriter({ writer: { ...diskOf(1), token: 't' }, replication: 3 }, { replicas }, views)?.node;
}

it('peers write the shards of a node whose disk is full', () => {
  expect(afterNode1('full', 'roomy', 'roomy')).toBe(2);
});

it('a node whose disk hung recently keeps its shards, but gets no new ones', () => {
  expect(afterNode1('hung', 'roomy', 'roomy')).toBeUndefined();
  expect(afterNode1('gone', 'hung', 'roomy', 'roomy')).toBe(3);
});

it('peers write the shards on a hung disk of a node whose other disk works', () => {
  const view = (node: number, incarnation: string, hangs?: 'now'): NodeView => ({
    replica: { node, incarnation },
    standing: 'live',
    mode: 'serves',
    leads: 1,
    freeBytes: 0,
    open: 1,
    hangs,
    full: hangs && true,
  });
  const nodes = [view(1, 'a', 'now'), view(1, 'b'), view(2, 'a'), view(3, 'a')];
  const writerAfter = (first: string) => {
    const record = { writer: { node: 1, token: 't' }, replication: 3 };
    return selectWriter(record, { replicas: [{ node: 1, incarnation: first }, ...replicas.slice(1)] }, nodes)?.node;
  };
  expect([writerAfter('a'), writerAfter('b')]).toEqual([2, undefined]);
});

it('a fully reachable node takes over the shards of a partially reachable one', () => {
  expect(afterNode1('cut', 'cut', 'roomy')).toBe(3);
  expect(afterNode1('gone', 'cut', 'roomy')).toBe(3);
  expect(afterNode1('gone', 'cut', 'cut')).toBe(2);
  expect(afterNode1('cut', 'cut', 'cut')).toBeUndefined();
  expect(afterNode1('cut', 'full', 'roomy')).toBe(3);
  expect(afterNode1('cut', 'full', 'drains')).toBeUndefined();
  expect(afterNode1('cut', 'gone', 'gone')).toBeUndefined();
});

it('a node that cannot reach a peer takes over shards only as a last resort', () => {
  expect(afterNode1('cut', 'misses', 'roomy')).toBe(3);
  expect(afterNode1('gone', 'misses', 'roomy')).toBe(3);
  expect(afterNode1('cut', 'misses', 'gone')).toBe(2);
  expect(afterNode1('misses', 'roomy', 'roomy')).toBeUndefined();
});

it('a full node rejects appends itself if too few peers could acknowledge them', () => {
  expect(afterNode1('full', 'full', 'roomy')).toBeUndefined();
  expect(afterNode1('full', 'roomy', 'gone')).toBeUndefined();
  expect(afterNode1('full', 'full', 'full')).toBeUndefined();
});

it('the shards of a dead node can be read from its peers, even full ones', () => {
  expect(afterNode1('gone', 'full', 'full')).toBe(2);
  expect(afterNode1('gone', 'full', 'roomy')).toBe(2);
});

it('the shards of a draining node move to a node with free space', () => {
  expect(afterNode1('drains', 'full', 'roomy')).toBe(3);
});

it('a draining node gets a shard only if no other node can write it, regardless of replicas', () => {
  expect(afterNode1('gone', 'drains', 'roomy')).toBe(3);
  expect(afterNode1('gone', 'drains', 'gone', 'roomy')).toBe(4);
  expect(afterNode1('drains', 'drains', 'gone', 'roomy')).toBe(4);
  expect(afterNode1('full', 'drains', 'drains', 'roomy')).toBe(4);
  expect(afterNode1('gone', 'drains', 'drains')).toBe(2);
  expect(afterNode1('drains', 'drains', 'drains')).toBeUndefined();
});
