// Sends a large `copy` request on a Push stream of its own. A replica handles both alike, but only a stream reports the
// progress of an upload.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { JournalError } from '../model/errors.js';
import type { Replica } from '../model/meta-records.js';
import type { ReplicaReply, ReplicaRequest, ReplicaTransport } from '../model/replica-transport.js';

interface CopyDeps {
  readonly transport: Pick<ReplicaTransport, 'connect'>;
  readonly clock: Clock;
  /** Starts again whenever the replica reports progress. */
  readonly timeoutMs: number;
}

/** Throws JournalError UNAVAILABLE if there is no response. */
export function copyByPush(
  to: Replica,
  { shardUid, epoch, writerEpoch, batches }: Extract<ReplicaRequest, { kind: 'copy' }>,
  { transport, clock, timeoutMs }: CopyDeps,
): Promise<ReplicaReply> {
  return new Promise((resolve, reject) => {
    let unanswered = batches.length;
    const end = (): void => {
      timer.cancel();
      stream.close();
    };
    const fail = (why: string): void => {
      end();
      reject(new JournalError('UNAVAILABLE', `a copy to journal node ${to.node} has failed: ${why}`));
    };
    const startTimer = () => clock.setTimer(timeoutMs, () => fail(`no progress within ${Math.round(timeoutMs)} ms`));
    let timer = startTimer();
    const stream = transport.connect(to, {
      answered: (answers) => {
        for (const answer of answers) {
          if (answer.kind === 'durable' && --unanswered > 0) continue;
          const { bytes } = answer;
          end();
          resolve(
            answer.kind === 'durable' ? { kind: 'durable', bytes } : { kind: 'refused', reason: answer.reason, bytes },
          );
          return;
        }
      },
      progressed: () => {
        timer.cancel();
        timer = startTimer();
      },
      ended: (reason) => fail(errorMessage(reason)),
    });
    stream.send([{ shardUid, epoch, writerEpoch, committedBytes: 0, batches }]);
  });
}
