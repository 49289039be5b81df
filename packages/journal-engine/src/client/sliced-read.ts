import { errorMessage } from '@robustmq/stdx/coded-error';
import { StorageError } from '@robustmq/storage-adapter';
import type { ReadResponse, ReadSlicedRequest } from '../gen/robustmq/journal/v1/journal.js';
import type { DuplexCall, JournalChannel } from '../transport/journal-channel.js';
import { decodeSlicedResponse } from '../transport/read-response-codec.js';
import { type FailedCall, fromRpcFailure } from '../transport/rpc-error-mapping.js';
import { FrameAssembler } from '../transport/sliced-frames.js';

interface SlicedRead {
  readonly request: ReadSlicedRequest;
  /** Applies to each slice, so that a slow transfer completes and a silent node is still detected. */
  readonly timeoutMs: number;
  readonly channel: Pick<JournalChannel, 'setDeadline'>;
  readonly where: string;
}

/** Reads one page from a new ReadSliced stream. Rejects with a FailedCall. */
export function readSliced(call: DuplexCall<ReadSlicedRequest, Buffer>, read: SlicedRead): Promise<ReadResponse> {
  const { request, timeoutMs, channel, where } = read;
  return new Promise((resolve, reject: (failed: FailedCall) => void) => {
    const assembler = new FrameAssembler();
    let isSettled = false;
    const fail = (failed: FailedCall): void => {
      if (isSettled) return;
      isSettled = true;
      timer.cancel();
      reject(failed);
      call.cancel();
    };
    const abandon = (why: string) => fail({ error: new StorageError('UNAVAILABLE', `${where} ${why}`), fate: 'lost' });
    const timeOut = () => abandon(`did not respond within ${Math.round(timeoutMs)} ms`);
    let timer = channel.setDeadline(timeoutMs, timeOut);
    call.on('data', (slice) => {
      if (isSettled) return;
      timer.cancel();
      try {
        const frame = assembler.add(slice);
        if (frame === undefined) timer = channel.setDeadline(timeoutMs, timeOut);
        else {
          resolve(decodeSlicedResponse(frame));
          isSettled = true;
        }
      } catch (error) {
        abandon(`sent a malformed page: ${errorMessage(error)}`);
      }
    });
    call.on('error', (failure) => fail(fromRpcFailure(failure, where)));
    call.on('end', () => abandon('ended the stream'));
    call.write(request, () => {});
  });
}
