import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { OutboundMemoryPool } from './outbound-memory-pool.js';
import { UnsentByteQueue } from './unsent-byte-queue.js';

const MIB = 1024 * 1024;
const nextTurn = () => new Promise((resolve) => setImmediate(resolve));

function start(bytesMax: number) {
  const clock = new ManualClock();
  const memory = new OutboundMemoryPool(clock, bytesMax);
  const givenUp: number[] = [];
  const clients: UnsentByteQueue[] = [];
  const client = () => {
    const index = clients.length;
    const made = new UnsentByteQueue(memory, () => givenUp.push(index));
    clients.push(made);
    return made;
  };
  return { clock, memory, givenUp, client };
}

describe('OutboundMemoryPool', () => {
  it('allows a client less as others use more, and keeps the total below the capacity', () => {
    const { memory, client } = start(64 * MIB);
    const before = memory.share;
    for (let clients = 0; clients < 1000; clients++) {
      const one = client();
      while (one.bytes < memory.share) one.add(Buffer.alloc(8000));
    }
    expect(before).toBeCloseTo((64 * MIB) / 12);
    expect(memory.bytes).toBeLessThanOrEqual(64 * MIB);
    expect(memory.bytes).toBeGreaterThan(40 * MIB);
  });

  it('leaves other clients their normal share after bursts to clients that never read', () => {
    const { memory, client } = start(64 * MIB);
    for (let clients = 0; clients < 50; clients++) {
      const one = client();
      while (one.bytes < memory.deferredShare(MIB / 4)) one.add(Buffer.alloc(8000));
    }
    expect(memory.share).toBeGreaterThan(MIB / 4);
  });

  it('leaves room for bursts beside a queue that takes half of the limit', () => {
    const { memory } = start(256 * MIB);
    memory.queuedBytes = 128 * MIB;
    expect(memory.deferredShare(MIB / 4)).toBeGreaterThan(7 * MIB);
  });

  it('counts a buffer that is queued for many clients once', () => {
    const { memory, client } = start(64 * MIB);
    const large = Buffer.alloc(MIB);
    const all = Array.from({ length: 100 }, client);
    for (const one of all) one.add(large);
    expect(memory.bytes).toBe(MIB);
    for (const one of all) one.close();
    expect(memory.bytes).toBe(0);
  });

  it('stores data sent to many clients in one iteration once, however small', async () => {
    const { memory, client } = start(64 * MIB);
    const all = Array.from({ length: 100 }, client);
    const sent = [Buffer.alloc(5000, 'a'), Buffer.alloc(50_000, 'b')];
    for (const one of all) for (const bytes of sent) one.add(bytes);
    expect(memory.bytes).toBeLessThan(200_000);
    const expected = Buffer.concat(sent);
    for (const one of all) expect(Buffer.concat(one.next()).equals(expected)).toBe(true);
    for (const one of all) one.close();
    expect(memory.bytes).toBe(0);
    await nextTurn();
  });

  it('disconnects the clients that have lagged longest, and no more than necessary', async () => {
    const { givenUp, client } = start(10 * MIB);
    for (let clients = 0; clients < 13; clients++) client().add(Buffer.alloc(MIB));
    await nextTurn();
    expect(givenUp).toEqual([0, 1, 2, 3, 4]);
  });

  it('prompts a garbage collection after it has released many large buffers', () => {
    const { memory, clock, client } = start(64 * MIB);
    const all = Array.from({ length: 20 }, client);
    for (const one of all) one.add(Buffer.alloc(MIB));
    expect(clock.pendingTimers).toBe(0);
    for (const one of all) one.close();
    expect(memory.bytes).toBe(0);
    expect(clock.pendingTimers).toBe(1);
    memory.close();
  });

  it('prompts no garbage collection for the blocks that bursts of small messages have used', () => {
    const { memory, clock, client } = start(64 * MIB);
    for (let bursts = 0; bursts < 20; bursts++) {
      const one = client();
      while (one.bytes < MIB) one.add(Buffer.alloc(1000));
      one.close();
    }
    expect({ bytes: memory.bytes, timers: clock.pendingTimers }).toEqual({ bytes: 0, timers: 0 });
  });
});
