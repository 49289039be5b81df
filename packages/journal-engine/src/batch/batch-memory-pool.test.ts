import { expect, it } from '@jest/globals';
import { BatchMemoryPool, type Slab } from './batch-memory-pool.js';

const KiB = 1024;

it('reuses a slab only after all of its buffers are released', () => {
  const memory = new BatchMemoryPool(0);
  const taken: Slab[] = [];
  const take = () => {
    const part = memory.take(20 * KiB);
    if (part === undefined) throw new Error('20 KiB are a part of a slab');
    taken.push(part.slab);
    return part;
  };
  for (let i = 0; i < 6; i++) take();
  expect(new Set(taken).size).toBe(2); // three buffers per slab
  const [first] = taken;
  first?.hold(); // still in use by a reader
  for (const slab of taken.splice(0)) slab.release();
  take();
  expect(taken).not.toContain(first);
  first?.release();
  for (let i = 0; i < 100; i++) {
    take();
    if (taken.length > 3) taken.shift()?.release();
  }
  expect(new Set(taken).size).toBeLessThanOrEqual(2);
  const slabs = new Set<Slab>();
  for (let i = 0; i < 100; i++) {
    slabs.add(take().slab);
    taken.shift()?.release();
  }
  expect(slabs.size).toBeLessThanOrEqual(3);
});

it('overwrites a released slab under test', () => {
  const part = new BatchMemoryPool(0).take(5);
  part?.buffer.write('batch');
  part?.slab.hold();
  part?.slab.release();
  expect(String(part?.buffer)).toBe('batch');
  part?.slab.release();
  expect(part?.buffer.toString('hex')).toBe('dddddddddd');
});

it('does not pool a batch that would fill a slab', () => {
  expect(new BatchMemoryPool(0).take(30 * KiB)).toBeUndefined();
  expect(new BatchMemoryPool(64 * KiB * KiB).take(5 * KiB * KiB)?.buffer).toHaveLength(5 * KiB * KiB);
});

it('packs small permanent buffers into one shared block', () => {
  const memory = new BatchMemoryPool(0);
  expect(new Set(Array.from({ length: 200 }, () => memory.allocateUnpooled(300).buffer)).size).toBe(1);
});
