// Tests bit flips on replicated journal nodes. With a flip in any kind of file on one node of three, no wrong record is
// served and every replica is eventually repaired. A record that is damaged on more nodes is reported as lost until it
// can be repaired.

import fs from 'node:fs/promises';
import path from 'node:path';
import { afterEach, expect, it, jest } from '@jest/globals';
import { CodedError } from '@robustmq/stdx/coded-error';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import type { ShardId } from '@robustmq/storage-adapter';
import { RealNodes, until } from './real-nodes.js';
import { Records } from './records.js';

jest.setTimeout(300_000); // a busy machine

const NODES = [1, 2, 3];
const KINDS = ['.log', '.idx', '.wal', 'checkpoint', '.json'] as const;
const FLIPS_PER_KIND = 2;
const SMALL = {
  segmentBytes: 2048,
  indexIntervalBytes: 256,
  tailCacheBytes: 0,
  flushBytes: 1,
  walFileBytes: 16 * 1024,
  auditIntervalMs: 200,
  livenessMs: 1_000,
  diskReserveBytes: 0,
};

let cluster: RealNodes | undefined;
afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

async function flip(file: string, at: number, prng: Prng): Promise<void> {
  const handle = await fs.open(file, 'r+');
  const byte = Buffer.alloc(1);
  await handle.read(byte, 0, 1, at);
  byte[0] = (byte[0] ?? 0) ^ (1 << prng.between(0, 7));
  await handle.write(byte, 0, 1, at);
  await handle.close();
}

async function flipOneOf(directory: string, kind: string, prng: Prng): Promise<void> {
  const names = (await fs.readdir(directory, { recursive: true })).filter((name) => name.endsWith(kind)).sort();
  if (names.length === 0) return; // a log that was always empty has no checkpoint
  const file = path.join(directory, prng.pick(names));
  const used = (await fs.readFile(file)).findLastIndex((byte) => byte !== 0);
  await flip(file, prng.between(0, Math.max(0, used)), prng);
}

/** Returns whether every closed segment has identical replicas on three disks. */
async function isWhole(nodes: RealNodes): Promise<boolean> {
  const found = new Map<string, Set<string>>();
  for (const { path: file, record } of await nodes.copies()) {
    if (record.replicas.length < NODES.length) return false;
    const bytes = (await fs.readFile(file).catch(() => Buffer.alloc(0))).subarray(0, record.bytes);
    const name = path.basename(file);
    found.set(name, (found.get(name) ?? new Set()).add(bytes.toString('latin1')));
  }
  return found.size > 0 && [...found.values()].every((contents) => contents.size === 1);
}

it('on one node of three are never served, and are repaired from the peers', async () => {
  const prng = createPrng('replicated flips');
  const nodes = await RealNodes.start(NODES, SMALL);
  cluster = nodes;
  const first = nodes.journals[0];
  const shard = (await first?.storage.createShard('s', { cleanup: 'keep' })) as ShardId; // not empty
  const records = new Records(shard);
  await records.append(nodes, 60);
  let replaced = 0;
  for (const kind of KINDS.flatMap((each) => Array.from({ length: FLIPS_PER_KIND }, () => each))) {
    const node = prng.pick(NODES);
    await nodes.stop(node);
    await flipOneOf(nodes.directoryOf(node), kind, prng);
    try {
      await nodes.start(node);
    } catch (error) {
      expect(error).toBeInstanceOf(CodedError);
      await nodes.wipe(node); // replace the disk, as the message advises
      await nodes.start(node);
      replaced++;
    }
    expect([kind, node, await records.refused(nodes)]).toEqual([kind, node, new Map()]);
    await records.append(nodes, 5);
    await until(async () => {
      await Promise.all(nodes.journals.map((journal) => journal.scrub()));
      return (await isWhole(nodes)) && nodes.journals.every(({ corruptRanges }) => corruptRanges === 0);
    });
  }
  expect(replaced).toBeGreaterThan(0);
  expect(replaced).toBeLessThan(KINDS.length * FLIPS_PER_KIND);
  expect(await records.refused(nodes)).toEqual(new Map());
});

/** Returns three stopped journals, with a bit flipped in each given [node, record]. */
async function damaged(
  ...places: readonly (readonly [number, number])[]
): Promise<{ nodes: RealNodes; records: Records }> {
  const prng = createPrng('one record');
  const nodes = await RealNodes.start(NODES, SMALL);
  cluster = nodes;
  const shard = (await nodes.journals[0]?.storage.createShard('s', { cleanup: 'keep' })) as ShardId; // not empty
  const records = new Records(shard);
  await records.append(nodes, 60);
  await until(() => isWhole(nodes));
  for (const node of NODES) await nodes.stop(node);
  const copies = await nodes.copies();
  for (const [node, record] of places) {
    for (const { path: file } of copies.filter((copy) => copy.node === node)) {
      const at = (await fs.readFile(file)).indexOf(`record ${record} `);
      if (at >= 0) await flip(file, at, prng);
    }
  }
  return { nodes, records };
}

const lostRanges = async (nodes: RealNodes) => {
  for (const journal of nodes.journals) await journal.scrub();
  return nodes.journals.map((journal) => journal.lostRanges);
};

it('in one record on two nodes are a loss while the third is offline, and are repaired when it returns', async () => {
  const { nodes, records } = await damaged([1, 7], [2, 7]);
  await Promise.all([1, 2].map((node) => nodes.start(node)));
  const refused = await records.refused(nodes);
  expect([...refused.keys()]).toEqual([7]);
  expect(refused.get(7)).toMatchObject({ code: 'UNAVAILABLE', next: 'later' });
  expect(await lostRanges(nodes)).toEqual([1, 1]);
  await records.append(nodes, 5); // new records are stored despite the loss
  await nodes.start(3);
  expect(await lostRanges(nodes)).toEqual([0, 0, 0]);
  expect(nodes.journals.map(({ corruptRanges }) => corruptRanges)).toEqual([0, 0, 0]);
  expect(await records.refused(nodes)).toEqual(new Map());
});

it('in two records of one segment, on different nodes, are repaired by those two nodes alone', async () => {
  const { nodes, records } = await damaged([1, 7], [2, 3]);
  await Promise.all([1, 2].map((node) => nodes.start(node)));
  expect(await records.refused(nodes)).toEqual(new Map());
  expect(await lostRanges(nodes)).toEqual([0, 0]);
  expect(nodes.journals.map(({ corruptRanges }) => corruptRanges)).toEqual([0, 0]);
});

it('in one record on all nodes permanently lose only that record', async () => {
  const { nodes, records } = await damaged([1, 7], [2, 7], [3, 7]);
  await Promise.all(NODES.map((node) => nodes.start(node)));
  const refused = await records.refused(nodes);
  expect([...refused.keys()]).toEqual([7]);
  expect(refused.get(7)).toMatchObject({ code: 'FAILED', cause: { code: 'CORRUPT' } });
  expect(await lostRanges(nodes)).toEqual([1, 1, 1]);
});
