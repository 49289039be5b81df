import { EventEmitter } from 'node:events';
import { Metadata } from '@grpc/grpc-js';
import { expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { withProgress } from './call-metadata.js';
import { isProgress, pushParts } from './push-frame.js';
import { servePush } from './push-stream-server.js';
import { writeSliced } from './sliced-frames.js';
import { openMessage } from './zero-copy-protobuf-codec.js';

const SEGMENT = { shardUid: 1, epoch: 2 };

/** Pushes frames of nine slices, one slice a second, and returns the reports of progress for each frame. */
function reportsFor(frames: number, metadata: Metadata, disk: 'working' | 'hung') {
  const clock = new ManualClock();
  let reports = 0;
  const call = Object.assign(new EventEmitter(), {
    metadata,
    write: (message: Buffer) => {
      if (isProgress(openMessage(message))) reports++;
    },
  });
  servePush(call as never, {
    clock,
    to: { node: 2, incarnation: 'disk' },
    gone: () => {},
    replicas: {
      handle: async () => ({ kind: 'unknown' }),
      accept: (_, answer) => ({
        receive: () => disk === 'working' && answer([{ ...SEGMENT, kind: 'durable', bytes: MiB }]),
        ended: () => {},
      }),
    },
  });
  const write = (message: Buffer, onWritten: () => void) => {
    clock.advance(1_000);
    call.emit('data', openMessage(message));
    onWritten();
  };
  return Array.from({ length: frames }, () => {
    reports = 0;
    const frame = { ...SEGMENT, writerEpoch: 2, committedBytes: 0, batches: [Buffer.alloc(MiB)] };
    writeSliced(write, pushParts([frame]), () => {});
    return reports;
  });
}

it('reports the progress of frames that arrive slowly', () => {
  expect(reportsFor(2, withProgress(new Metadata()), 'working')).toEqual([8, 8]);
});

it('reports nothing once its disk has failed to answer a frame', () => {
  expect(reportsFor(2, withProgress(new Metadata()), 'hung')).toEqual([8, 0]);
});

it('reports nothing to a sender of an earlier release', () => {
  expect(reportsFor(1, new Metadata(), 'working')).toEqual([0]);
});
