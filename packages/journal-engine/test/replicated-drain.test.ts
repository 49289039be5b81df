// Tests that a draining node moves all its data to other nodes without losing a record.

import fs from 'node:fs/promises';
import path from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { listJournalNodes, setJournalNodeMode } from '../src/client/index.js';
import { RealNodes, until } from './real-nodes.js';
import { Records } from './records.js';

const LEAVES = 1;

let nodes: RealNodes;
afterEach(() => nodes.close());

it('a draining node ends up empty, and every record is read and written on other nodes', async () => {
  nodes = await RealNodes.start([1, 2, 3, 4], { segmentBytes: 2048, auditIntervalMs: 200, livenessMs: 1_000 });
  const shard = await nodes.journalOf(LEAVES).storage.createShard('s', { cleanup: 'keep' });
  const records = new Records(shard);
  await records.append(nodes, 80);
  expect((await nodes.copies()).some(({ node }) => node === LEAVES)).toBe(true);

  const meta = nodes.meta.connect();
  expect(await setJournalNodeMode(meta, LEAVES, 'drains')).toBe('set');
  await until(async () => !(await nodes.copies()).some(({ node }) => node === LEAVES));
  await until(async () => (await listJournalNodes(meta)).every(({ filesToRemove }) => filesToRemove === 0));
  const files = await fs.readdir(path.join(nodes.directoryOf(LEAVES), 'segments'));
  expect(files.filter((name) => name.endsWith('.log'))).toEqual([]); // it may be forgotten, and start again
  const left = (await listJournalNodes(meta)).map(({ node, mode, segments, shards }) => [
    node,
    mode,
    segments + shards > 0,
  ]);
  expect(left).toEqual([
    [1, 'drains', false],
    [2, 'serves', true],
    [3, 'serves', true],
    [4, 'serves', true],
  ]);

  await nodes.stop(LEAVES);
  await records.append(nodes, 1);
  expect(await records.refused(nodes)).toEqual(new Map());
});
