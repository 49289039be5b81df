import type { Clock } from '@robustmq/stdx/clock';
import { FlushScheduler } from '../delivery/flush-scheduler.js';
import { InboundMemoryBudget } from '../delivery/inbound-memory-budget.js';
import type { OutboundMemoryPool } from '../delivery/outbound-memory-pool.js';
import { TimeSlicedQueue } from '../limits/time-sliced-queue.js';
import { TimerWheel } from '../limits/timer-wheel.js';
import type { ConnectionDeps } from './connection-deps.js';
import { ReadScheduler } from './read-scheduler.js';

/** Creates the timer wheel, I/O schedulers and packet memory that all connections share. */
export function sharedByConnections(
  clock: Clock,
  memory: { readonly outboundMemory: OutboundMemoryPool | undefined; readonly packetBytesMax: number },
): Pick<ConnectionDeps, 'timerWheel' | 'flushScheduler' | 'readScheduler' | 'closeQueue' | 'inboundMemory'> {
  return {
    timerWheel: new TimerWheel(clock),
    flushScheduler: new FlushScheduler(clock, memory.outboundMemory),
    readScheduler: new ReadScheduler(clock),
    closeQueue: new TimeSlicedQueue(clock),
    inboundMemory: new InboundMemoryBudget(clock, memory.packetBytesMax),
  };
}
