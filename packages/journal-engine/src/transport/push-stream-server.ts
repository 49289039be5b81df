// The server side of a Push stream. Passes frames to the local replicas, and sends their responses as one message per
// sync.

import { type ServerDuplexStream, status } from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Replica } from '../model/meta-records.js';
import type { PushReply, ReplicaService } from '../model/replica-transport.js';
import { pushCapabilities } from './call-metadata.js';
import { decodePush, encodeAnswers } from './push-frame.js';
import { FrameAssembler } from './sliced-frames.js';

export interface ServePushDeps {
  readonly to: Replica;
  readonly replicas: ReplicaService;
  readonly gone: () => void;
}

export function servePush(call: ServerDuplexStream<Buffer, Buffer>, deps: ServePushDeps): void {
  const { to, replicas, gone } = deps;
  let state: 'open' | 'over' = 'open';
  let gathered: PushReply[] = [];
  const flush = () => {
    const answers = gathered;
    gathered = [];
    assert(answers.length > 0, 'only the welcome message is empty');
    if (state === 'open') call.write(encodeAnswers(answers));
  };
  const sink = replicas.accept(to, (answers) => {
    if (state === 'over' || answers.length === 0) return;
    if (gathered.length === 0) queueMicrotask(flush);
    gathered.push(...answers);
  });
  const over = () => {
    if (state === 'over') return;
    state = 'over';
    gone();
    sink.ended();
  };
  const assembler = new FrameAssembler();
  call.on('data', (message: Buffer) => {
    if (state === 'over') return;
    try {
      const frames = assembler.add(message);
      if (frames !== undefined) sink.receive(decodePush(frames));
    } catch (error) {
      over();
      call.emit('error', { code: status.DATA_LOSS, details: `a message cannot be read: ${errorMessage(error)}` });
    }
  });
  for (const event of ['error', 'cancelled', 'close']) call.on(event, over);
  call.on('end', () => {
    over();
    call.end();
  });
  call.sendMetadata(pushCapabilities());
  call.write(encodeAnswers([])); // the welcome message
}
