import type { Clock } from '@robustmq/stdx/clock';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { NodeConnection } from './node-connection.js';
import { rejectIfMoved } from './reject-if-shard-moved.js';

/** After this time, the append proceeds without a reservation. */
const WAIT_MS_MAX = 30_000;

/**
 * Reserves the writer for a large append. Any failure counts as a grant, because the append itself
 * handles an outage.
 */
export function reserveAppend(
  writer: Promise<NodeConnection>,
  bytes: number,
  { clock, hasMoved }: { readonly clock: Clock; readonly hasMoved: (node: number) => Promise<boolean> },
): ReturnType<ShardStorage['reserveAppend']> {
  let grant = (): void => {};
  const granted = new Promise<void>((resolve) => {
    grant = resolve;
  });
  let cancelCall = (): void => {};
  let isReleased = false;
  const release = (): void => {
    if (isReleased) return;
    isReleased = true;
    timer.cancel();
    cancelCall();
    grant();
  };
  const timer = clock.setTimer(WAIT_MS_MAX, release);
  const request = async (connection: NodeConnection): Promise<void> => {
    if (isReleased) return;
    const call = connection.openReservation();
    cancelCall = () => call.cancel();
    call.on('data', () => grant());
    call.on('error', release);
    call.on('end', release);
    call.write({ bytes }, () => {});
    await rejectIfMoved(granted, { clock, hasMoved: () => hasMoved(connection.node) });
  };
  writer.then(request).catch(release);
  return { granted, release };
}
