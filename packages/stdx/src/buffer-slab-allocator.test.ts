import { describe, expect, it } from '@jest/globals';
import { BufferSlabAllocator, MAPPED_BLOCK_BYTES, ownCopy } from './buffer-slab-allocator.js';

describe('packed bytes', () => {
  it('are copies that share blocks, except for large ones', () => {
    const packed = new BufferSlabAllocator();
    const pieces = Array.from({ length: 100 }, (_, i) => Buffer.alloc(1000 * ((i % 12) + 1), i));
    const copies = pieces.map((piece) => packed.copy(piece));
    for (const piece of pieces) piece.fill(255);
    expect(copies.filter((copy, i) => !copy.equals(Buffer.alloc(1000 * ((i % 12) + 1), i)))).toEqual([]);
    const buffers = new Set(copies.map(({ buffer }) => buffer));
    const held = [...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0);
    const asked = copies.reduce((sum, { length }) => sum + length, 0);
    expect(held).toBeLessThan(asked * 1.25);
    expect(buffers.size).toBeLessThan(copies.length / 2);
  });
});

it('an unpooled copy does not share its memory', () => {
  const own = ownCopy(Buffer.from('a small one'));
  expect(own.toString()).toBe('a small one');
  expect(own.buffer.byteLength).toBe(own.length);
});

it('packed bytes use the requested block size', () => {
  expect(new BufferSlabAllocator(MAPPED_BLOCK_BYTES).take(10).buffer.byteLength).toBe(MAPPED_BLOCK_BYTES);
});
