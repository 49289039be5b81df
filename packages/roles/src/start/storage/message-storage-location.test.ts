import { expect, it } from '@jest/globals';
import type { JournalNodeUsage } from '@robustmq/journal-engine/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import type { Node } from '../../node/node.js';
import { warnOfMessages } from './leftover-replicas.js';
import { mustStoreMessages } from './message-storage-location.js';

const journal = (node: number, more: Partial<JournalNodeUsage> = {}): JournalNodeUsage => ({
  node,
  mode: 'serves',
  standing: 'live',
  segments: 4,
  shards: 1,
  isSpare: false,
  alone: 0,
  filesToRemove: 0,
  deadDisks: [],
  ...more,
});
const decide = (nodes: JournalNodeUsage[], brokers: number[] = []) =>
  mustStoreMessages(4, { nodes, brokers: new Set(brokers) });

it('a broker stores messages if no other node does, even beside brokers that do so for the same reason', () => {
  expect(decide([])).toBe(true);
  expect(decide([journal(5)], [5])).toBe(true);
});

it('a broker stores no messages if there are journal nodes, even while they are offline', () => {
  expect(decide([journal(1)])).toBe(false);
  expect(decide([journal(1, { standing: 'gone' }), journal(5)], [5])).toBe(false);
});

it('a broker takes over storage when an operator drains all journal nodes', () => {
  expect(decide([journal(1, { mode: 'drains' }), journal(2, { mode: 'drains' })])).toBe(true);
  expect(decide([journal(1, { mode: 'drains' }), journal(2)])).toBe(false);
});

it('a broker that has messages keeps storing them until its peers have them', () => {
  expect(decide([journal(1), journal(4)], [4])).toBe(true);
  expect(decide([journal(1), journal(4, { mode: 'drains' })], [4])).toBe(true);
  expect(decide([journal(1), journal(4, { mode: 'drains', segments: 0, shards: 0 })], [4])).toBe(false);
});

it('a node that becomes meta-only before it was drained reports that', async () => {
  const meta = createMemoryMeta();
  const put = (key: string, value: object) => meta.put(key, Buffer.from(JSON.stringify(value)));
  const logged: string[] = [];
  const poll = async (id: number) => {
    const node = { config: { node_id: id }, log: { warn: (text: string) => logged.push(text) } };
    await warnOfMessages(node as unknown as Node, meta);
  };
  const shard = { name: 's', uid: 1, epoch: 1, logStart: 0, replication: 3, config: { cleanup: 'keep' } };
  await put('journal/shards/s', { ...shard, writer: { node: 1, token: 't' } });
  const replicas = [1, 3].map((node) => ({ node, incarnation: 'a' }));
  const segment = { epoch: 1, state: 'open', base: 0, generation: 0, replicas };
  await put('journal/segments/0000000001/0000000001', segment);
  for (const node of [1, 2, 3]) await put(`journal/nodes/${node}`, { incarnation: 'a' });
  await poll(2);
  expect(logged).toEqual([]);
  await poll(1);
  expect(logged).toEqual([expect.stringContaining('`robust-server journal drain 1`')]);
  await meta.close();
});
