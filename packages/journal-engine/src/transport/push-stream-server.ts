// The server side of a Push stream. Passes frames to the local replicas, and sends their responses as one message per
// sync. While a frame arrives in slices, it reports progress, unless the disk has yet to answer an earlier frame. So a hung
// disk is silent, however much arrives.

import { type ServerDuplexStream, status } from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Replica } from '../model/meta-records.js';
import type { PushFrame, PushReply, ReplicaService } from '../model/replica-transport.js';
import { takesProgress } from './call-metadata.js';
import { decodePush, encodeAnswers, encodeProgress } from './push-frame.js';
import { FrameAssembler } from './sliced-frames.js';

const REPORT_INTERVAL_MS = 250;

export interface ServePushDeps {
  readonly clock: Clock;
  readonly to: Replica;
  readonly replicas: ReplicaService;
  readonly gone: () => void;
}

export function servePush(call: ServerDuplexStream<Buffer, Buffer>, deps: ServePushDeps): void {
  const { clock, to, replicas, gone } = deps;
  let hasEnded = false;
  let gathered: PushReply[] = [];
  let awaitsDisk = false;
  /** When the frame that is arriving began, or its progress was last reported. */
  let reportedMs: number | undefined;
  const reportsProgress = takesProgress(call.metadata);
  const flush = () => {
    const answers = gathered;
    gathered = [];
    assert(answers.length > 0, 'only the welcome message is empty');
    if (!hasEnded) call.write(encodeAnswers(answers));
  };
  const sink = replicas.accept(to, (answers) => {
    if (hasEnded || answers.length === 0) return;
    awaitsDisk = false;
    if (gathered.length === 0) queueMicrotask(flush);
    gathered.push(...answers);
  });
  const end = () => {
    if (hasEnded) return;
    hasEnded = true;
    gone();
    sink.ended();
  };
  const onSlice = (): void => {
    const nowMs = clock.now();
    reportedMs ??= nowMs;
    if (!reportsProgress || awaitsDisk || nowMs - reportedMs < REPORT_INTERVAL_MS) return;
    reportedMs = nowMs;
    call.write(encodeProgress());
  };
  const onFrames = (frames: readonly PushFrame[]): void => {
    reportedMs = undefined;
    awaitsDisk ||= frames.some(({ batches }) => batches.length > 0);
    sink.receive(frames);
  };
  const assembler = new FrameAssembler();
  call.on('data', (message: Buffer) => {
    if (hasEnded) return;
    try {
      const frames = assembler.add(message);
      if (frames === undefined) onSlice();
      else onFrames(decodePush(frames));
    } catch (error) {
      end();
      call.emit('error', { code: status.DATA_LOSS, details: `a message cannot be read: ${errorMessage(error)}` });
    }
  });
  for (const event of ['error', 'cancelled', 'close']) call.on(event, end);
  call.on('end', () => {
    end();
    call.end();
  });
  call.write(encodeAnswers([])); // the welcome message
}
