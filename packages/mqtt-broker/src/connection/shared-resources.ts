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
  memory: { readonly waiting: OutboundMemoryPool | undefined; readonly packetBytesMax: number },
): Pick<ConnectionDeps, 'wheel' | 'turn' | 'reads' | 'ends' | 'packets'> {
  return {
    wheel: new TimerWheel(clock),
    turn: new FlushScheduler(clock, memory.waiting),
    reads: new ReadScheduler(clock),
    ends: new TimeSlicedQueue(clock),
    packets: new InboundMemoryBudget(clock, memory.packetBytesMax),
  };
}
