import { Duplex } from 'node:stream';
import { expect, it } from '@jest/globals';
import type { BrokerStream } from '@robustmq/node-runtime/internal/broker-stream';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { GrpcTransport } from './grpc-transport.js';

function start() {
  const clock = new ManualClock();
  let complete = () => {};
  const call = new Duplex({
    write(_chunk, _encoding, done) {
      complete = done;
    },
  });
  const transport = new GrpcTransport({ call } as BrokerStream, 'tcp', clock);
  transport.write(Buffer.alloc(16 * MiB));
  const completeAfter = (ms: number) => {
    clock.advance(ms);
    complete();
  };
  return { clock, call, transport, completeAfter };
}

it('leaves time for a read between a slow write and the next', () => {
  const { clock, call, transport, completeAfter } = start();
  completeAfter(1_000);
  transport.write(Buffer.from('a heartbeat'));
  expect(call.writableLength).toBe(0);
  clock.advance(1);
  expect(call.writableLength).toBeGreaterThan(0);
});

it('leaves time for a read although no single write is slow', () => {
  const { clock, call, completeAfter } = start();
  for (let write = 0; write < 3; write++) completeAfter(100);
  expect(call.writableLength).toBe(0);
  clock.advance(1);
  expect(call.writableLength).toBeGreaterThan(0);
});

it('writes grow while they are fast, and are small after a slow one', () => {
  const { clock, transport, completeAfter } = start();
  const kibWrittenIn = (ms: number) => {
    const before = transport.pendingBytes;
    completeAfter(ms);
    clock.advance(1);
    return (before - transport.pendingBytes) / KiB;
  };
  expect([1, 1, 1_000, 1_000, 1, 1].map(kibWrittenIn)).toEqual([32, 64, 96, 32, 32, 64]);
  expect(Array(20).fill(1).map(kibWrittenIn).slice(-2)).toEqual([512, 512]);
});
