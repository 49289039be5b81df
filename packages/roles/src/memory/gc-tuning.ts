import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { bulkTransfers } from '@robustmq/stdx/bulk-transfer';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { onAbort } from '@robustmq/stdx/on-abort';

/** The poll intervals for the client count, while clients are connecting and otherwise. */
const POLL_INTERVAL_MS = { busy: 100, idle: 500 };
/** The number of new clients that triggers a minor GC. Copying their objects takes a few milliseconds. */
const CLIENT_BATCH_SIZE = 100;

/** Collecting a larger heap in one pause takes long enough to start an election. */
const FULL_GC_BYTES_MAX = 256 * MiB;

/** A heap that reaches this size during startup is switched to large steps. */
const LARGE_HEAP_BYTES = 512 * MiB;

/**
 * A minor GC runs after this many transferred bytes. Their copies stay below the growth that would start a major GC in
 * a small heap.
 */
const TRANSFER_BYTES_PER_GC = 1.5 * MiB;

/** How far the heap grows between major collections; see growHeapIn(). */
export type Steps = 'large steps' | 'small steps';

let isGrowthSet = false;

/**
 * Sets how far the V8 heap grows between major collections. There are two modes.
 *
 * With large steps, the heap doubles before V8 marks it again. By default, V8 starts marking at 25% growth, and the
 * buffer of every stored message counts as growth. With that default and 10,000 sessions, marking took a third of the
 * CPU time.
 *
 * With small steps, V8 starts marking at 25% growth. It then checks every 8 s whether to release memory with two more
 * incremental collections. This needs --optimize-for-size. Without that flag, V8's HasLowAllocationRate treats zero
 * allocation outside the heap spaces as a high rate.
 *
 * The Node.js manual warns against changing flags at runtime, but V8 reads these two flags for each collection. The
 * launcher does not set them, because node would fail to start if V8 dropped either flag.
 */
export function growHeapIn(steps: Steps): void {
  isGrowthSet = true;
  setFlagsFromString(steps === 'large steps' ? '--heap-growing-percent=100' : '--heap-growing-percent=25');
  setFlagsFromString(steps === 'large steps' ? '--no-optimize-for-size' : '--optimize-for-size');
}

/**
 * Switches to large steps as soon as the heap becomes large during startup. V8 may otherwise mark a heap of gigabytes
 * after every 10% of growth. With a small heap the flags stay, because a change makes V8 reject cached code.
 */
export function growHeapDuringStartup(clock: Clock, signal: AbortSignal): void {
  if (isGrowthSet || signal.aborted) return;
  if (getHeapStatistics().used_heap_size > LARGE_HEAP_BYTES) growHeapIn('large steps');
  else clock.setTimer(POLL_INTERVAL_MS.idle, () => growHeapDuringStartup(clock, signal), 'aligned');
}

/**
 * Runs a full GC before clients connect. This promotes code, recovered sessions and retained messages to the old
 * generation, and takes about 30 ms on an empty server. Otherwise V8 would promote them while clients wait. With
 * 100,000 retained messages, each such pause takes about 40 ms.
 */
export function promoteLiveObjects(heapBytesMax = FULL_GC_BYTES_MAX): void {
  if (getHeapStatistics().used_heap_size < heapBytesMax) collector()();
}

/**
 * Runs a minor GC after every 100 new clients. Otherwise V8 waits until the young generation is full and copies all
 * survivors at once, which pauses the server for 20 to 40 ms after a few thousand clients.
 */
export function promoteNewClients(clock: Clock, clients: () => number, signal: AbortSignal): void {
  const collect = collector();
  // The number of clients at the last minor GC, or the lowest number since.
  let baselineClients = clients();
  let clientsAtLastPoll = baselineClients;
  const poll = (): void => {
    if (signal.aborted) return;
    const now = clients();
    const pace = now > clientsAtLastPoll ? 'busy' : 'idle';
    clientsAtLastPoll = now;
    if (now - baselineClients >= CLIENT_BATCH_SIZE) collect({ type: 'minor' });
    if (now < baselineClients || now - baselineClients >= CLIENT_BATCH_SIZE) baselineClients = now;
    clock.setTimer(POLL_INTERVAL_MS[pace], poll, 'aligned');
  };
  clock.setTimer(POLL_INTERVAL_MS.idle, poll);
}

/**
 * Runs minor GCs during a bulk transfer, such as a backup. It allocates buffers but almost nothing in the heap, so V8
 * would free them only with major collections, one for every 3 MB.
 */
export function collectDuringTransfers(clock: Clock, signal: AbortSignal, onTransfer: () => void): void {
  const collect = collector();
  let uncollectedBytes = 0;
  const count = (bytes: unknown): void => {
    if (uncollectedBytes >= TRANSFER_BYTES_PER_GC) return; // a collection is scheduled
    uncollectedBytes += Number(bytes);
    if (uncollectedBytes < TRANSFER_BYTES_PER_GC) return;
    onTransfer();
    clock.setImmediate(() => {
      uncollectedBytes = 0;
      collect({ type: 'minor' });
    });
  };
  bulkTransfers.subscribe(count);
  onAbort(signal, () => bulkTransfers.unsubscribe(count));
}

/**
 * Tunes the GC for a command that only moves data. Its heap is so small that a few promoted pages would double it and
 * start a major GC, so it may grow fivefold instead.
 */
export function tuneGcForTransfer(clock: Clock, signal: AbortSignal): void {
  collectDuringTransfers(clock, signal, () => setFlagsFromString('--heap-growing-percent=400'));
}

type Collect = (options?: { readonly type: 'minor' }) => void;
let exposedGc: Collect | undefined;

/** Returns a function that runs a full or minor GC. */
export function collector(): Collect {
  if (exposedGc !== undefined) return exposedGc;
  setFlagsFromString('--expose-gc'); // applies only to contexts created from now on
  const collect: Collect = runInNewContext('gc');
  exposedGc = collect;
  return collect;
}
