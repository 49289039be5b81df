import { Duplex } from 'node:stream';
import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import fc from 'fast-check';
import { encodePublishFrame } from '../../protocol/publish-frame.js';
import { StreamTransport } from '../transport/stream-transport.js';
import type { ClientTransport } from '../transport/transport.js';
import type { WriteBufferOwner } from './connection-write-buffer.js';
import { BY_REFERENCE_BYTES, ConnectionWriteBuffer } from './connection-write-buffer.js';
import { FanOutFrameBuffer } from './fan-out-frame-buffer.js';
import { FlushScheduler } from './flush-scheduler.js';
import { BLOCK_BYTES, OutboundMemoryPool } from './outbound-memory-pool.js';

class RecordingTransport implements ClientTransport {
  readonly kind = 'memory';
  readonly peer = { address: 'memory', port: 0, scope: 'loopback' } as const;
  readonly writes: (readonly Buffer[])[] = [];
  /** The chunks themselves, so that a later change of one shows in `bytes`. */
  readonly #taken: Buffer[] = [];
  pendingBytes = 0;
  unsentBytes = 0;
  /** Whether the kernel stops accepting writes. */
  stuck = false;

  get bytes(): Buffer {
    return Buffer.concat(this.#taken);
  }

  open(): void {}
  pause(): void {}
  resume(): void {}
  end(): void {}
  destroy(): void {}

  write(bytes: Buffer): void {
    this.writeAll([bytes]);
  }

  writeAll(chunks: readonly Buffer[]): void {
    this.writes.push(chunks);
    this.#taken.push(...chunks);
    if (this.stuck) for (const chunk of chunks) this.pendingBytes += chunk.length;
  }
}

const NO_BURST = { burstBytes: 0, burstMs: 0 };

class RecordingOwner implements WriteBufferOwner {
  readonly clientId = 'c';
  readonly events: string[] = [];
  onWritable = () => this.events.push('writable');
  onCongested = () => this.events.push('congested');
  onResponseBackpressure = () => {};
  onResponsesSent = () => {};
  onOverflow = (pending: number) => this.events.push(`overflow ${pending}`);
}

function setUp(limits = { highWaterBytes: 1000, bytesMax: 5000, ...NO_BURST }) {
  const flushScheduler = new FlushScheduler(new ManualClock());
  const transport = new RecordingTransport();
  const owner = new RecordingOwner();
  return {
    flushScheduler,
    transport,
    owner,
    writeBuffer: new ConnectionWriteBuffer(transport, { flushScheduler, limits, owner }),
  };
}

const frameOf = (text: string) => ({ source: Buffer.from(text), start: 0, headBytes: text.length });

const nextTurn = () => new Promise((resolve) => setImmediate(resolve));

describe('ConnectionWriteBuffer', () => {
  it('continues after a small write was deferred because the node was out of memory', async () => {
    let taken = () => {};
    const socket = new Duplex({
      read() {},
      write(_bytes, _encoding, done) {
        taken = done;
      },
    });
    const transport = new StreamTransport(socket, 'tls', { address: '192.0.2.1', port: 1, scope: 'remote' });
    const clock = new ManualClock();
    const flushScheduler = new FlushScheduler(clock, new OutboundMemoryPool(clock, 0));
    const owner = new RecordingOwner();
    const writeBuffer = new ConnectionWriteBuffer(transport, {
      flushScheduler,
      limits: { highWaterBytes: 1000, bytesMax: 5000, ...NO_BURST },
      owner,
    });
    transport.open({ onBytes: () => {}, onEnd: () => {}, onClose: () => {}, onDrain: () => writeBuffer.drained() });
    writeBuffer.write(Buffer.from('small'));
    writeBuffer.flush();
    expect(owner.events).toEqual(['congested']);
    taken(); // the small write, then the one that requests the drain callback
    await nextTurn();
    taken();
    await nextTurn();
    expect(owner.events).toEqual(['congested', 'writable']);
    expect(writeBuffer.congested).toBe(false);
  });

  it('writes once per event-loop iteration, however much was buffered', async () => {
    const { writeBuffer, transport } = setUp();
    for (let i = 0; i < 100; i++) writeBuffer.write(Buffer.from(`packet ${i} `));
    expect(transport.writes).toHaveLength(0);
    await nextTurn();
    expect(transport.writes).toHaveLength(1);
    expect(transport.bytes.toString()).toContain('packet 0 packet 1 ');
    await nextTurn();
    expect(transport.writes).toHaveLength(1);
  });

  it('copies small packets, so that their buffers can be reused', async () => {
    const { writeBuffer, transport } = setUp();
    const scratch = Buffer.from('first');
    writeBuffer.writeRange(scratch, 0, 5);
    scratch.write('other');
    await nextTurn();
    expect(transport.bytes.toString()).toBe('first');
  });

  it('writes large packets without copying, in order with the small ones', async () => {
    const { writeBuffer, transport } = setUp();
    const large = Buffer.alloc(BY_REFERENCE_BYTES, 'L');
    writeBuffer.write(Buffer.from('a'));
    writeBuffer.write(large);
    writeBuffer.write(Buffer.from('b'));
    await nextTurn();
    expect(transport.writes).toHaveLength(1);
    expect(transport.writes[0]?.[1]?.buffer).toBe(large.buffer);
    expect(transport.bytes).toEqual(Buffer.concat([Buffer.from('a'), large, Buffer.from('b')]));
  });

  it("puts the client's packet id into a shared frame", async () => {
    const { writeBuffer, transport } = setUp();
    const message = { topicName: 'a/b', payload: Buffer.from('x') };
    const frame = encodePublishFrame(message, { version: 4, qos: 1, retain: false });
    writeBuffer.writeFrame(frame, 0x1234);
    writeBuffer.writeFrame(frame, 0x5678);
    writeBuffer.writeAck(0x40, 0x0102);
    await nextTurn();
    const expected = '3208 0003 612f62 1234 78 3208 0003 612f62 5678 78 4002 0102';
    expect(transport.bytes.toString('hex')).toBe(expected.replaceAll(' ', ''));
    expect(frame.head.readUInt16BE(frame.packetIdAt)).toBe(0);
  });

  it('keeps a large payload by reference', async () => {
    const { writeBuffer, transport } = setUp({ highWaterBytes: 1e6, bytesMax: 1e6, ...NO_BURST });
    const payload = Buffer.alloc(20_000, 'p');
    const frame = encodePublishFrame({ topicName: 't', payload }, { version: 4, qos: 1, retain: false });
    writeBuffer.writeFrame(frame, 7);
    await nextTurn();
    expect(transport.bytes).toHaveLength(frame.bytes);
    expect(transport.writes[0]?.some((chunk) => chunk.buffer === payload.buffer)).toBe(true);
  });

  it('gives all receivers of a large packet the same buffer after their packet id', async () => {
    const { writeBuffer, transport } = setUp({ highWaterBytes: 1e6, bytesMax: 1e6, ...NO_BURST });
    const message = { topicName: 't', payload: Buffer.alloc(1100, 'p') };
    const frame = encodePublishFrame(message, { version: 4, qos: 1, retain: false });
    writeBuffer.writeFrame(frame, 7);
    writeBuffer.writeFrame(frame, 8);
    await nextTurn();
    const [first, shared, second, again] = transport.writes[0] ?? [];
    expect([first?.at(-1), second?.at(-1)]).toEqual([7, 8]);
    expect(shared).toBe(again);
    expect(shared).toEqual(message.payload);
  });

  it('flushes early if the buffer would grow too large within one iteration', () => {
    const { writeBuffer, transport } = setUp();
    const packet = Buffer.alloc(3000);
    for (let i = 0; i < 100; i++) writeBuffer.write(packet);
    expect(transport.writes.length).toBeGreaterThan(0);
    expect(writeBuffer.pendingBytes).toBeLessThan(300_000);
  });

  it('is congested above the high-water mark until it has drained', async () => {
    const { writeBuffer, transport, owner } = setUp();
    transport.stuck = true;
    writeBuffer.write(Buffer.alloc(1001));
    await nextTurn();
    expect(writeBuffer.congested).toBe(true);
    writeBuffer.drained(); // not fully drained, so nothing happens
    expect(owner.events).toEqual(['congested']);
    transport.pendingBytes = 0;
    writeBuffer.drained();
    expect(writeBuffer.congested).toBe(false);
    expect(owner.events).toEqual(['congested', 'writable']);
  });

  it('disconnects a client whose unread data exceeds the limit', async () => {
    const { writeBuffer, transport, owner } = setUp();
    transport.stuck = true;
    for (let i = 0; i < 2; i++) writeBuffer.write(Buffer.alloc(3000));
    await nextTurn();
    expect(owner.events).toEqual(['congested', 'overflow 6000']);
  });

  it('does not disconnect a client for a single message larger than the limit', async () => {
    const { writeBuffer, transport, owner } = setUp();
    transport.stuck = true;
    writeBuffer.write(Buffer.alloc(6000));
    await nextTurn();
    writeBuffer.writeAck(0x40, 1); // of an earlier publish by the client
    await nextTurn();
    expect(owner.events).toEqual(['congested']);
  });

  it('retains only the needed bytes for a client that does not read, not their source chunks, and releases them all', async () => {
    const { writeBuffer, transport, flushScheduler } = setUp({ highWaterBytes: 1e6, bytesMax: 1e7, ...NO_BURST });
    transport.stuck = true;
    writeBuffer.write(Buffer.from('taken by the socket;'));
    await nextTurn();
    const sent: Buffer[] = [];
    for (let i = 0; i < 50; i++) {
      const chunk = Buffer.alloc(65_536, `${i};`);
      const payload = chunk.subarray(100, 100 + 200 * (i + 1));
      const frame = encodePublishFrame({ topicName: 't', payload }, { version: 4, qos: 0, retain: false });
      writeBuffer.writeFrame(frame, 0);
      sent.push(frame.head, frame.payload ?? Buffer.alloc(0));
      await nextTurn();
    }
    const waiting = Buffer.concat(sent);
    expect(transport.writes).toHaveLength(1);
    expect(writeBuffer.pendingBytes).toBe(waiting.length + transport.pendingBytes);
    expect(flushScheduler.outboundMemory.bytes).toBeGreaterThanOrEqual(waiting.length);
    expect(flushScheduler.outboundMemory.bytes).toBeLessThan(waiting.length + 2 * BLOCK_BYTES);

    transport.stuck = false;
    transport.pendingBytes = 0;
    writeBuffer.drained();
    expect(transport.bytes.equals(Buffer.concat([Buffer.from('taken by the socket;'), waiting]))).toBe(true);
    expect(flushScheduler.outboundMemory.bytes).toBe(0);
  });

  it('counts the part of a payload that the socket has not written yet', async () => {
    const { writeBuffer, transport, flushScheduler } = setUp({ highWaterBytes: 1e6, bytesMax: 1e6, ...NO_BURST });
    transport.stuck = true;
    writeBuffer.write(Buffer.alloc(60_000));
    await nextTurn();
    expect(flushScheduler.outboundMemory.bytes).toBe(60_000);
    transport.pendingBytes = 0;
    writeBuffer.drained();
    expect(flushScheduler.outboundMemory.bytes).toBe(0);
  });

  it('preserves the order across partial writes', async () => {
    const step = fc.record({
      size: fc.oneof(fc.integer({ min: 1, max: 9000 }), fc.integer({ min: 100_000, max: 200_000 })),
      stuck: fc.constantFrom(true, false, false),
      turn: fc.boolean(),
    });
    await fc.assert(
      fc.asyncProperty(fc.array(step, { maxLength: 40 }), async (steps) => {
        const { writeBuffer, transport, flushScheduler } = setUp({ highWaterBytes: 1e9, bytesMax: 1e9, ...NO_BURST });
        const expected: Buffer[] = [];
        for (const [n, { size, stuck, turn: isOver }] of steps.entries()) {
          const bytes = Buffer.alloc(size, `${n},`);
          writeBuffer.write(bytes);
          expected.push(bytes);
          if (!isOver) continue;
          transport.stuck = stuck;
          await nextTurn();
          if (stuck) continue;
          transport.pendingBytes = 0;
          writeBuffer.drained();
        }
        transport.stuck = true;
        await nextTurn();
        while (writeBuffer.pendingBytes > 0) {
          transport.pendingBytes = 0;
          writeBuffer.drained();
        }
        expect(transport.bytes.equals(Buffer.concat(expected))).toBe(true);
        expect(flushScheduler.outboundMemory.bytes).toBe(0);
        expect(flushScheduler.outboundMemory.behind.size).toBe(0);
      }),
      { numRuns: 100 },
    );
  });

  it('buffers nothing after close', async () => {
    const { writeBuffer, transport, flushScheduler } = setUp();
    writeBuffer.write(Buffer.from('dropped'));
    writeBuffer.close();
    writeBuffer.write(Buffer.from('x'));
    writeBuffer.writeAck(0x40, 1);
    new FanOutFrameBuffer(flushScheduler, { members: [writeBuffer] }).append(frameOf('y'));
    await nextTurn();
    expect(transport.writes).toHaveLength(0);
  });
});

describe('FanOutFrameBuffer', () => {
  it('gives every member a view of the same memory', async () => {
    const flushScheduler = new FlushScheduler(new ManualClock());
    const limits = { highWaterBytes: 1e6, bytesMax: 1e6, ...NO_BURST };
    const transports = Array.from({ length: 20 }, () => new RecordingTransport());
    const members = transports.map(
      (transport) => new ConnectionWriteBuffer(transport, { flushScheduler, limits, owner: new RecordingOwner() }),
    );
    const batch = new FanOutFrameBuffer(flushScheduler, { members });
    for (let i = 0; i < 3; i++) {
      batch.append(frameOf(`frame ${i};`));
      batch.append(frameOf('and more;'));
      await nextTurn();
    }
    for (const { bytes } of transports) {
      expect(bytes.toString()).toBe('frame 0;and more;frame 1;and more;frame 2;and more;');
    }
    expect(new Set(transports.map(({ writes }) => writes[0]?.[0])).size).toBe(1);
  });

  it('skips and reports members whose sockets are congested', async () => {
    const flushScheduler = new FlushScheduler(new ManualClock());
    const limits = { highWaterBytes: 10, bytesMax: 1e6, ...NO_BURST };
    const slow = new RecordingTransport();
    slow.stuck = true;
    const fast = new RecordingTransport();
    const members = [slow, fast].map(
      (transport) => new ConnectionWriteBuffer(transport, { flushScheduler, limits, owner: new RecordingOwner() }),
    );
    let dropped = 0;
    const batch = new FanOutFrameBuffer(flushScheduler, { members, onSkipped: (passed) => (dropped += passed.length) });
    for (const text of ['0123456789+', 'second', 'third']) {
      batch.append(frameOf(text));
      await nextTurn();
    }
    expect(fast.bytes.toString()).toBe('0123456789+secondthird');
    expect(slow.bytes.toString()).toBe('0123456789+');
    expect(dropped).toBe(2);
    slow.pendingBytes = 0;
    members[0]?.drained();
    batch.append(frameOf('again'));
    await nextTurn();
    expect(slow.bytes.toString()).toBe('0123456789+again');
  });

  it('skips more members than a function call accepts as arguments', () => {
    const slow = { clientId: 'c', closed: false, isDeferring: true, joinShared: () => {} };
    let dropped = 0;
    const options = {
      members: Array(200_000).fill(slow),
      onSkipped: (passed: readonly object[]) => (dropped += passed.length),
    };
    const batch = new FanOutFrameBuffer(new FlushScheduler(new ManualClock()), options);
    for (const text of ['first', 'second']) batch.append(frameOf(text));
    expect(dropped).toBe(400_000);
  });

  it('preserves the order on each connection, however its own and shared bytes interleave', async () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constant('own' as const), to: fc.nat(2), size: fc.integer({ min: 1, max: 6000 }) }),
      fc.record({ kind: fc.constant('shared' as const), to: fc.nat(1), size: fc.integer({ min: 1, max: 9000 }) }),
      fc.record({ kind: fc.constant('turn' as const), to: fc.constant(0), size: fc.constant(0) }),
    );
    await fc.assert(
      fc.asyncProperty(fc.array(step, { maxLength: 120 }), async (steps) => {
        const flushScheduler = new FlushScheduler(new ManualClock());
        const limits = { highWaterBytes: 1e9, bytesMax: 1e9, ...NO_BURST };
        const transports = [0, 1, 2].map(() => new RecordingTransport());
        const writeBuffers = transports.map(
          (transport) => new ConnectionWriteBuffer(transport, { flushScheduler, limits, owner: new RecordingOwner() }),
        );
        const memberships = [
          [0, 1, 2],
          [0, 2],
        ];
        const batches = memberships.map(
          (of) => new FanOutFrameBuffer(flushScheduler, { members: writeBuffers.filter((_, i) => of.includes(i)) }),
        );
        const expected: Buffer[][] = [[], [], []];
        for (const [n, { kind, to, size }] of steps.entries()) {
          const bytes = Buffer.alloc(size, `${n},`);
          if (kind === 'own') {
            writeBuffers[to]?.write(bytes);
            expected[to]?.push(bytes);
          } else if (kind === 'shared') {
            batches[to]?.append({ source: bytes, start: 0, headBytes: size });
            for (const member of memberships[to] ?? []) expected[member]?.push(bytes);
          } else await nextTurn();
        }
        await nextTurn();
        for (const [i, { bytes }] of transports.entries())
          expect(bytes.equals(Buffer.concat(expected[i] ?? []))).toBe(true);
      }),
      { numRuns: 200 },
    );
  });
});
