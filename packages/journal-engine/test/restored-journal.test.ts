// Tests restoring a new node from old metadata and the directories of lost nodes.

import fs from 'node:fs/promises';
import path from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import { nodeDisk } from '@robustmq/wal';
import { restoreJournal } from '../src/lost-nodes/restore-journal.js';
import { type RunningJournal, startJournal } from '../src/start-journal.js';
import { RealNodes } from './real-nodes.js';
import { Records } from './records.js';
import { CLUSTER } from './rpc-server.js';
import { readAll, texts } from './simulated-journal.js';

let nodes: RealNodes;
afterEach(() => nodes.close());

it('has every record of any directory, including those newer than the metadata', async () => {
  nodes = await RealNodes.start([1, 2, 3], { segmentBytes: 2048, auditIntervalMs: 200, diskReserveBytes: 0 });
  const shard = await nodes.journalOf(1).storage.createShard('s', { cleanup: 'keep' });
  const records = new Records(shard);
  await records.append(nodes, 40);
  const { kvs } = await nodes.meta.range({ prefix: '' });
  await records.append(nodes, 40);
  const late = await nodes.journalOf(1).storage.createShard('late', { cleanup: 'keep' });
  await nodes.ask(late, (storage) => storage.append(late, texts('nobody knows where')));
  const written = (await nodes.ask(shard, async (storage) =>
    nodes.journals.find((one) => one.storage === storage),
  )) as RunningJournal; // by one of them
  const expected = await readAll(written, shard);
  for (const node of [1, 2, 3]) await nodes.stop(node);

  const meta = createMemoryMeta({ clock: systemClock });
  for (const { key, value } of kvs) await meta.put(key, value);
  const from = [];
  for (const node of [2, 3]) {
    const wal = path.join(nodes.directoryOf(node), 'copy');
    await fs.cp(path.join(nodes.directoryOf(node), 'wal'), wal, { recursive: true });
    from.push({ segments: path.join(nodes.directoryOf(node), 'segments'), wal });
  }
  const deps = { disk: nodeDisk(), clock: systemClock };
  const options = { directory: nodes.directoryOf(9), clusterName: CLUSTER, nodeId: 9, replicationFactor: 1 };
  const restored = await restoreJournal(meta, { ...options, from }, deps);
  const extents = [{ shard: expect.any(String), logStart: 0, gap: { from: expected.length, to: expect.any(Number) } }];
  expect(restored).toEqual({ shards: 1, records: expected.length, lost: [], unknownShards: 1, extents });

  const journal = await startJournal(options, { ...deps, meta });
  expect(await readAll(journal, shard)).toEqual(expected);
  await journal.storage.append(shard, texts('new'));
  expect((await readAll(journal, shard)).slice(expected.length)).toEqual([expect.stringContaining('new')]);
  expect(journal.corruptRanges).toBe(0);
  await journal.scrub();
  expect(journal.corruptRanges).toBe(0);
  await journal.close();
});

it('reuses no offset that a session may have stored, regardless of what remains', async () => {
  nodes = await RealNodes.start([1, 2, 3], { segmentBytes: 2048, auditIntervalMs: 200, diskReserveBytes: 0 });
  const shard = await nodes.journalOf(1).storage.createShard('s', { cleanup: 'keep' });
  const records = new Records(shard);
  await records.append(nodes, 10);
  await records.untilStoredOn(nodes, 3);
  await nodes.stop(3);
  await records.append(nodes, 60);
  const { kvs } = await nodes.meta.range({ prefix: '' });
  await nodes.stop(1);
  await nodes.stop(2);
  const old = nodes.directoryOf(3); // removed long before the snapshot
  const late = { segments: path.join(old, 'segments'), wal: path.join(old, 'wal') };

  for (const [nodeId, from] of [
    [8, []],
    [9, [late]],
  ] as const) {
    const meta = createMemoryMeta({ clock: systemClock });
    for (const { key, value } of kvs) await meta.put(key, value);
    const deps = { disk: nodeDisk(), clock: systemClock };
    const options = { directory: nodes.directoryOf(nodeId), clusterName: CLUSTER, nodeId, replicationFactor: 1 };
    const restored = await restoreJournal(meta, { ...options, from }, deps);
    expect(restored.records).toBe(from.length === 0 ? 0 : 10);
    expect(restored.lost).toEqual([expect.objectContaining({ shard: 's', from: restored.records })]);

    const journal = await startJournal(options, { ...deps, meta });
    const { firstOffset } = await journal.storage.append(shard, texts('new'));
    expect(firstOffset).toBeGreaterThanOrEqual(70);
    expect(await readAll(journal, shard)).toHaveLength(restored.records + 1);
    await journal.close();
  }
});
