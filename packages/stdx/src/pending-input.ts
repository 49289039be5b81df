import type { Clock } from './clock.js';
import { nextTurn } from './pause.js';

/**
 * Resolves once the event loop has polled the sockets again. Node reads the end of a connection one poll after its last
 * bytes, and a single turn that starts in an I/O callback ends before that poll.
 */
export async function afterPendingInput(clock: Pick<Clock, 'setImmediate'>): Promise<void> {
  await nextTurn(clock);
  await nextTurn(clock);
}
