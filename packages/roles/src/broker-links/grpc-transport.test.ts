import { Duplex } from 'node:stream';
import { expect, it } from '@jest/globals';
import type { BrokerStream } from '@robustmq/node-runtime/internal/broker-stream';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { GrpcTransport } from './grpc-transport.js';

it('writes grow while they are fast, and are small after a slow one', () => {
  const clock = new ManualClock();
  let complete = () => {};
  const call = new Duplex({
    write(_chunk, _encoding, done) {
      complete = done;
    },
  });
  const transport = new GrpcTransport({ call } as BrokerStream, 'tcp', clock);
  transport.write(Buffer.alloc(16 * MiB));
  const kibWrittenIn = (ms: number) => {
    const before = transport.pendingBytes;
    clock.advance(ms);
    complete();
    return (before - transport.pendingBytes) / KiB;
  };
  expect([1, 1, 1_000, 1_000, 1, 1].map(kibWrittenIn)).toEqual([32, 64, 96, 32, 32, 64]);
  expect(Array(20).fill(1).map(kibWrittenIn).slice(-2)).toEqual([512, 512]);
});
